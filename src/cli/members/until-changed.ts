import { setTimeout as sleep } from "node:timers/promises";
import { partitionHandle } from "../../client/topics/partition-handle.ts";
import type { Admin } from "../../client/admin/admin.ts";
import type { ClusterMember } from "../../client/admin/members.ts";
import type { Client } from "../../client/index.ts";
import type { CallOptions } from "../../client/connection/calls.ts";
import { copyError, LogError, withoutHint } from "../../common/errors.ts";
import { printable } from "../../common/text/printable.ts";
import { EXIT, Failure } from "../failure.ts";
import { logsText } from "../health/named-logs.ts";
import { say } from "../output/terminal.ts";
import { catchUpText } from "./member-text.ts";

const LOOK_EVERY_MS = 250;
/**
 * If stderr is not a terminal, progress lines cannot be overwritten and are printed this rarely.
 */
const SAY_EVERY_MS = 5_000;

/**
 * Waits until a learner becomes a voter, and shows its progress.
 * @throws Failure if it makes no progress for `timeoutMs`. The leader still promotes it later.
 */
export async function untilVoter(client: Client, nodeId: string, timeoutMs: number): Promise<void> {
  const isTerminal = process.stderr.isTTY;
  let progressMs = Date.now();
  let saidMs = Date.now();
  let last = "no leader answers";
  let isSilent = false;
  let address = "its peer address";
  let logsLeft = Number.POSITIVE_INFINITY;
  let failure: LogError | undefined;

  // A failure does not end the wait, because the next leader continues the change.
  const memberNow = async (admin: Admin): Promise<ClusterMember | undefined> => {
    failure = undefined;
    try {
      return (await admin.members()).find((one) => one.nodeId === nodeId);
    } catch (thrown) {
      if (!(thrown instanceof LogError)) throw thrown;
      failure = thrown;
      return undefined;
    }
  };

  while (Date.now() - progressMs < timeoutMs) {
    const found = await memberNow(client.admin);
    if (found?.role === "voter") {
      progressMs = Date.now();
      break;
    }
    address = found?.peerAddress || address;

    // The node becomes a voter in the default log first, and then copies the other logs.
    const [log, ...more] = found?.awaitedBy ?? [];
    const copying = log === undefined ? found : await memberNow(partitionHandle(client, log).admin);
    const catchUp = copying?.catchUp;
    const where = log === undefined ? "" : `${logsText([log, ...more])}: `;
    if (found !== undefined) last = `${where}${catchUp ? catchUpText(catchUp) : found.role}`;
    if (found !== undefined) isSilent = catchUp ? !catchUp.connected : false;

    if (log !== undefined && more.length < logsLeft) progressMs = Date.now();
    if (log !== undefined) logsLeft = more.length;
    if (catchUp?.connected && catchUp.bytesPerSecond > 0) progressMs = Date.now();

    if (isTerminal) process.stderr.write(`\r\u001B[K${printable(`${nodeId}: ${last}`)}`);
    else if (Date.now() - saidMs >= SAY_EVERY_MS) {
      saidMs = Date.now();
      say(`${nodeId}: ${last}`);
    }
    await sleep(LOOK_EVERY_MS);
  }

  if (isTerminal) process.stderr.write("\r\u001B[K");
  if (Date.now() - progressMs < timeoutMs) return;

  if (failure !== undefined) {
    const { message, hint } = unobserved(failure);
    throw new Failure(EXIT.timeout, "TIMEOUT", message, hint);
  }
  throw new Failure(
    EXIT.timeout,
    "TIMEOUT",
    `${nodeId} does not vote yet: ${last}`,
    isSilent
      ? `start it at ${address}, or correct that: \`balsa members update ${nodeId} HOST:PORT\`; ` +
          "if it runs there, its log says why it refuses the leader"
      : "the leader makes it a voter when it has the log; " +
          `\`balsa members remove ${nodeId}\` prevents that, and ends its process`,
  );
}

/**
 * Waits until a replaced node is no longer being removed, and returns the members. The node leaves
 * the named logs one by one, and until then a log may still need its vote.
 * @throws Failure if it leaves no log for `timeoutMs`. The leaders still remove it later.
 */
export async function untilLeft(
  admin: Admin,
  nodeId: string,
  timeoutMs: number,
): Promise<readonly ClusterMember[]> {
  let progressMs = Date.now();
  let logsLeft = Number.POSITIVE_INFINITY;
  for (; ; await sleep(LOOK_EVERY_MS)) {
    const members = await membersAfterChange(admin, { timeoutMs });
    const found = members.find((one) => one.nodeId === nodeId);
    if (found?.role !== "is being removed") return members;

    const { awaitedBy } = found;
    if (awaitedBy.length < logsLeft) progressMs = Date.now();
    logsLeft = awaitedBy.length;
    if (Date.now() - progressMs < timeoutMs) continue;

    const place = logsLeft > 0 ? logsText(awaitedBy) : "the cluster";
    throw new Failure(
      EXIT.timeout,
      "TIMEOUT",
      `${nodeId} is replaced, but has not left ${place} yet`,
      "if it runs, leave it running until `balsa members list` no longer shows it; " +
        "`balsa check` finds a log without a leader",
    );
  }
}

/** Returns the members. If that fails, the error says that the change itself has not failed. */
export function membersAfterChange(
  admin: Admin,
  options?: CallOptions,
): Promise<readonly ClusterMember[]> {
  return admin.members(options).catch((thrown: unknown) => {
    throw thrown instanceof LogError ? unobserved(thrown) : thrown;
  });
}

function unobserved(cause: LogError): LogError {
  return copyError(cause, {
    message: `the change is accepted, but its result cannot be seen: ${withoutHint(cause)}`,
    hint: "the leader completes it; run `balsa members list` where the leader can be reached",
  });
}
