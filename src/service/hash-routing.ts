import { SINCE_VERSION } from "../common/cluster-version.ts";
import { invalid, LogError } from "../common/errors.ts";
import { logSuffix } from "../common/log-hints.ts";
import { isDefaultLog } from "../common/log-id.ts";
import { partitionsOf, type TopicName } from "../common/partition-name.ts";
import { sleep } from "../common/scope.ts";
import { topicOf } from "../common/topics.ts";
import { MOVE_A_TOPIC, strayText } from "../features/keys/stray-keys.ts";
import type { LogApi } from "../node/node-api.ts";
import { awaitsKeyRouting } from "../node/settings-api.ts";
import type { ServiceContext } from "./context.ts";

/** How long a call waits for a verification. A longer one goes on without the call. */
const TIMEOUT_MS = 4000;
const POLL_MS = 20;

/**
 * Gives a topic `key.routing=hash`, once its stored keys are verified. This node must lead its
 * partition 0.
 * @throws LogError INVALID_ARGUMENT if a key is in another partition than that of its hash
 */
export async function switchToHash(context: ServiceContext): Promise<void> {
  const { keyRouting, proposals, settings } = context.log.replica();
  const topic = topicOf(context.log.name);
  await keyRouting.requestHash();

  if (!(await awaitKeyRouting(context))) {
    throw new LogError("TIMEOUT", `the keys of ${topic} are still being verified`, {
      outcome: "unknown",
      hint:
        "that goes on by itself, and no other setting has changed; " +
        `\`balsa config set key.routing=hash${logSuffix(topic)}\` waits again`,
    });
  }
  if (settings.current()?.keyRouting === "hash") return;

  // A later leader, or another caller, may have ended the verification.
  const { stray } = keyRouting;
  if (stray === undefined || !proposals.open) {
    throw new LogError("UNAVAILABLE", `the verification of the keys of ${topic} was interrupted`);
  }
  throw invalid(
    `nothing was changed: the record at offset ${stray.offset} ${strayText(stray)}`,
    MOVE_A_TOPIC,
  );
}

/** Waits until partition 0 has settled its `key.routing`. Returns false if that takes too long. */
export function awaitKeyRouting(context: ServiceContext): Promise<boolean> {
  return waitWhile(context, () => isUnsettled(context.log));
}

/** Waits a while until an extended topic serves keys again, so that the next call finds it so. */
export async function awaitExtendedKeys(context: ServiceContext, topic: TopicName): Promise<void> {
  const isExtending = (log: LogApi) => log.recoveredReplica?.keyRouting.isExtending === true;
  await waitWhile(context, () => partitionsOf(context.node.logs(), topic).some(isExtending));
}

async function waitWhile(
  { clock, scheduler }: ServiceContext,
  isPending: () => boolean,
): Promise<boolean> {
  const untilMs = clock.nowMs() + TIMEOUT_MS;
  while (isPending()) {
    if (clock.nowMs() >= untilMs) return false;
    await sleep(scheduler, POLL_MS);
  }
  return true;
}

/** Whether this node's replica of a partition waits for the verification of its topic's keys. */
export function isUnsettled(log: LogApi): boolean {
  const replica = log.recoveredReplica;
  const settings = replica?.settings.current();
  if (replica === undefined || settings === undefined || isDefaultLog(log)) return false;
  return awaitsKeyRouting(settings) && replica.clusterVersion() >= SINCE_VERSION.keyRouting;
}
