// This file serves the calls with which `balsa restore --as` and `balsa log copy` add a log.
import { LogError } from "../common/errors.ts";
import { checkTopicName, DEFAULT_LOG_NAME } from "../common/log-id.ts";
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
  const cipherIds = log.partitions.flatMap(({ cipherId }) => cipherId || []);
  if (cipherIds.length > 0) await checkDecryption(context, cipherIds, caller);

  const { created, voters } = await node.catalogue.publish(log, onlyChecks);
  if (created !== undefined && !onlyChecks) {
    await waitForLeaders(context, created, log.token, signal);
  }

  const mayDecrypt = (id: string): boolean =>
    id === "" ? may(caller, "inspect", DEFAULT_LOG_NAME) : cipherIds.includes(id);
  const names = encryptedNames.map(({ cipherId, hash, text }) =>
    mayDecrypt(cipherId) ? (node.incoming.decryptName(text, hash, cipherId) ?? "") : "",
  );
  return { id: created?.id ?? "", voters, names };
}

function described(log: admin.WireIncomingLog | null): admin.WireIncomingLog {
  if (log === null) throw new LogError("INVALID_ARGUMENT", "the request describes no log");
  checkTopicName(log.name);
  return log;
}

/**
 * The new log shows the records of encrypted files, so the caller must be allowed to read the log
 * that they come from. If the cluster has no such log, it could have had any name.
 */
async function checkDecryption(
  { node }: ServiceContext,
  cipherIds: readonly string[],
  caller: Caller,
): Promise<void> {
  // Only a right to all logs covers the empty name.
  if (may(caller, "read", "")) return;

  const logs = await node.catalogue.list("linearizable");
  const isReadable = (id: string): boolean =>
    logs.some((log) => log.id === id && may(caller, "read", log.name));
  if (cipherIds.every(isReadable)) return;
  throw new LogError(
    "PERMISSION_DENIED",
    "the files are encrypted, and this call needs the right read to the log that wrote them",
    { hint: "if that log was deleted or is in another cluster, it needs the right read:*" },
  );
}
