// This file has the calls with which an operator looks at the queues of a log and changes them.
import { reasonOf } from "../common/error-reasons.ts";
import { LogError } from "../common/errors.ts";
import { unknownQueue } from "../common/log-errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import { nearest } from "../common/nearest.ts";
import {
  type OpenJob,
  type QueueDetails,
  queueDetailsOf,
  type QueueInfo,
  queueInfoOf,
} from "../wire/answers/queue-info.ts";
import type { Channel } from "../wire/call-network.ts";
import type { QueuesResponse } from "../wire/messages/log-messages.ts";
import {
  CALL_OPTIONS,
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
  unlessMade,
} from "./calls.ts";
import type { Signatures } from "./mistakes.ts";
import { isFinal } from "./retries.ts";

/** The calls of {@link Admin} that concern queues. */
export interface QueueAdmin {
  /**
   * Lists the queues of the log. Without a majority they are marked `unconfirmed`.
   * @throws LogError NO_QUORUM if the list is empty and no majority confirms that
   */
  queues(options?: CallOptions): Promise<readonly QueueInfo[]>;
  /**
   * Returns one queue with all its open jobs.
   * @throws LogError INVALID_ARGUMENT if a majority confirms that there is no such queue
   */
  describeQueue(name: string, options?: CallOptions): Promise<QueueDetails>;
  /**
   * Gives parked jobs new attempts: those with the given offsets, or all. Resolves with their
   * number.
   * @throws LogError INVALID_ARGUMENT if one of the jobs is not parked; then nothing changes
   */
  retryJobs(
    queue: string,
    jobs: readonly number[] | "parked",
    options?: CallOptions,
  ): Promise<number>;
  /**
   * Closes jobs without running them, and resolves with their number. `"lost"` means the jobs whose
   * records retention, a restore or a rescue has deleted, and lets a stopped queue continue.
   * @throws LogError INVALID_ARGUMENT if one of the jobs is not open; then nothing changes
   */
  dropJobs(
    queue: string,
    jobs: readonly number[] | "parked" | "lost",
    options?: CallOptions,
  ): Promise<number>;
  /** Deletes a queue and ends its workers. The records stay. */
  deleteQueue(name: string, options?: CallOptions): Promise<void>;
}

export const QUEUE_SIGNATURES: Signatures<QueueAdmin> = {
  queues: [CALL_OPTIONS],
  describeQueue: [true, CALL_OPTIONS],
  retryJobs: [true, true, CALL_OPTIONS],
  dropJobs: [true, true, CALL_OPTIONS],
  deleteQueue: [true, CALL_OPTIONS],
};

/** Makes one call at the leader of the log. */
type AtLeader = (
  options: CallOptions,
  ask: (channel: Channel, signal: AbortSignal) => Promise<QueuesResponse>,
) => Promise<QueuesResponse>;

/** A list waits only this long for the leader, which may be paused or cut off. */
const LEADER_PATIENCE_MS = 3000;

export function createQueueAdmin(context: ClientContext, atLeader: AtLeader): QueueAdmin {
  const about = (error: LogError): LogError => errorAbout(context.binding.name, error);
  /** Prefers the leader, because only the leader knows the workers and the keys. */
  const ask = async (queue: string | undefined, options: CallOptions): Promise<QueuesResponse> => {
    using scope = openScope(context, options);
    const { signal } = scope;
    const timeoutMs = Math.min(
      LEADER_PATIENCE_MS,
      (options.timeoutMs ?? context.policy.maxElapsedMs) / 2,
    );
    try {
      return await atLeader({ signal, timeoutMs }, (channel, limit) =>
        channel.unary("Queues", { queue }, limit),
      );
    } catch (thrown) {
      const error = LogError.from(thrown);
      if (isFinal(error) && reasonOf(error) !== "nodeTooOld") throw error;
      return await callCluster(context, "read", "Queues", { queue }, { ...options, signal });
    }
  };
  /** Whether the queue has reached all these jobs, and none of them still needs the change. */
  const areChanged = async (
    { queue, offsets }: { readonly queue: string; readonly offsets: readonly number[] },
    needsChange: (job: OpenJob) => boolean,
    options: CallOptions = {},
  ): Promise<boolean> => {
    const answer = await ask(queue, options);
    const [found] = answer.queues;
    if (found === undefined || answer.unconfirmed === true || offsets.length === 0) return false;
    const { jobs, nextOffset } = queueDetailsOf(found, answer);
    const unchanged = new Set(jobs.filter(needsChange).map(({ offset }) => offset));
    return offsets.every((offset) => offset < nextOffset && !unchanged.has(offset));
  };
  return {
    async queues(options = {}) {
      const answer = await ask(undefined, options);
      if (answer.queues.length === 0 && answer.unconfirmed === true)
        throw about(notKnown("whether the log has queues"));
      return answer.queues.map((queue) => queueInfoOf(queue, answer));
    },
    async describeQueue(name, options = {}) {
      const answer = await ask(checkedName(name), options);
      const [found] = answer.queues;
      if (found !== undefined) return queueDetailsOf(found, answer);
      if (answer.unconfirmed === true)
        throw about(notKnown(`whether there is a queue ${JSON.stringify(name)}`));
      const others = (await ask(undefined, options)).queues.flatMap((other) => other.name ?? []);
      throw about(unknownQueue(name, nearest(name, others)));
    },
    async retryJobs(queue, jobs, options) {
      const offsets = offsetsIn(jobs, ["parked"]);
      const request = { queue: checkedName(queue), offsets, parked: jobs === "parked" };
      if (jobs.length === 0) return 0;
      const change = callCluster(context, "change", "RetryJobs", request, options);
      const isMade = (): Promise<boolean> =>
        areChanged(request, ({ state }) => state === "parked", options);
      return (await unlessMade(change, isMade))?.count ?? new Set(offsets).size;
    },
    async dropJobs(queue, jobs, options) {
      const offsets = offsetsIn(jobs, ["parked", "lost"]);
      const which = { offsets, parked: jobs === "parked", lost: jobs === "lost" };
      const request = { queue: checkedName(queue), ...which };
      if (jobs.length === 0) return 0;
      const change = callCluster(context, "change", "DropJobs", request, options);
      const isMade = (): Promise<boolean> => areChanged(request, () => true, options);
      return (await unlessMade(change, isMade))?.count ?? new Set(offsets).size;
    },
    async deleteQueue(name, options) {
      const queue = checkedName(name);
      const change = callCluster(context, "change", "DeleteQueue", { queue }, options);
      await unlessMade(change, async () => {
        const { queues, unconfirmed } = await ask(queue, options ?? {});
        return queues.length === 0 && unconfirmed !== true;
      });
    },
  };
}

function checkedName(name: unknown): string {
  if (typeof name === "string" && name !== "") return name;
  throw new LogError("INVALID_ARGUMENT", "the first argument is not the name of a queue", {
    hint: "admin.queues() lists the names",
  });
}

/**
 * Returns the offsets that `jobs` lists, or none if it is one of the words. Protobuf would turn any
 * other value into some offset, and so choose a wrong job.
 */
function offsetsIn(jobs: unknown, words: readonly string[]): readonly number[] {
  if (typeof jobs === "string" && words.includes(jobs)) return [];
  const isOffset = (one: unknown): boolean => Number.isSafeInteger(one) && Number(one) >= 0;
  if (Array.isArray(jobs) && [...jobs].every(isOffset)) return jobs;
  throw new LogError("INVALID_ARGUMENT", "the second argument does not say which jobs are meant", {
    hint: `give offsets such as [7, 9], or ${words.map((word) => `"${word}"`).join(" or ")}`,
  });
}

function notKnown(what: string): LogError {
  return new LogError("NO_QUORUM", `no majority confirms ${what}`, {
    hint: "a majority of the nodes must be up: `balsa status`",
  });
}
