// This file serves the calls with which `balsa restore --as` and `balsa log copy` add a log.
import { LogError } from "../common/errors.ts";
import { checkTopicName } from "../common/log-id.ts";
import type * as admin from "../wire/messages/admin-messages.ts";
import type { ServiceContext } from "./context.ts";
import { type Caller, may, waitForLeaders } from "./logs.ts";

/** Handles `ReceiveLog`. */
export async function receiveLog(
  { node }: ServiceContext,
  { log, onlyChecks }: admin.ReceiveLogRequest,
): Promise<admin.ReceiveLogResponse> {
  return { partitions: await node.incoming.receive(described(log), onlyChecks) };
}

/** Handles `WriteFile`. */
export async function writeFile(
  { node }: ServiceContext,
  request: admin.WriteFileRequest,
): Promise<admin.WriteFileResponse> {
  return { position: await node.incoming.write(request) };
}

/** Handles `PublishLog`. */
export async function publishLog(
  context: ServiceContext,
  { encryptedNames, log: given, onlyChecks }: admin.PublishLogRequest,
  signal: AbortSignal,
  caller: Caller,
): Promise<admin.PublishLogResponse> {
  const { node } = context;
  const log = described(given);
  if (node.incoming.hasKeys) checkDecryption(caller);

  const { created, voters } = await node.catalogue.publish(log, onlyChecks);
  if (created !== undefined && !onlyChecks) {
    await waitForLeaders(context, created, log.token, signal);
  }

  const names = encryptedNames.map(
    ({ cipherId, hash, text }) => node.incoming.decryptName(text, hash, cipherId) ?? "",
  );
  return { id: created?.id ?? "", voters, names };
}

function described(log: admin.WireIncomingLog | null): admin.WireIncomingLog {
  if (log === null) throw new LogError("INVALID_ARGUMENT", "the request describes no log");
  checkTopicName(log.name);
  return log;
}

/**
 * The nodes decrypt whatever files the new log begins with, and cannot tell which log wrote them:
 * a log shares its `cipherId` with all its copies, also with deleted ones.
 */
function checkDecryption(caller: Caller): void {
  // Only a right to all logs covers the empty name.
  if (may(caller, "read", "")) return;
  throw new LogError(
    "PERMISSION_DENIED",
    "the cluster encrypts its records, so restoring or copying a log needs the right read:*",
    { hint: "the nodes would decrypt the files of any log: use a certificate with that right" },
  );
}
