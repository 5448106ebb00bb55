import { partitionHandle } from "../../../client/topics/partition-handle.ts";
import type { Log } from "../../../client/log.ts";
import type { Producer } from "../../../client/producer/producer.ts";
import { LogError } from "../../../common/errors.ts";
import { randomInteger } from "../../../common/platform.ts";
import type { OverloadKind, LoadCall } from "../observations/overload-record.ts";
import { drawBatch } from "./batch.ts";
import type { Operations } from "./operations.ts";
import { append, type SteadyProgram, type SteadyRun } from "./steady-programs.ts";

/** The fraction of the calls that read the end of a log. The others append. */
const READ_SHARE = 0.2;
/**
 * During an overload of the kind `burst`, extra calls arrive at this multiple of the normal rate.
 * That is about three times what the cluster can serve.
 */
const EXCESS_FACTOR = 6;
/** The timeouts of an impatient caller, which retries as soon as an attempt has timed out. */
const SHORT_TIMEOUTS_MS = [300, 300, 300, 300] as const;

export interface LoadPlan {
  /** For each log to be called, the history in which its requests are recorded. */
  readonly logs: readonly Operations[];
  readonly callsPerSecond: number;
  /** The time limit of each call. If omitted, the client's default applies. */
  readonly timeoutMs: number | undefined;
}

interface Target {
  readonly operations: Operations;
  readonly log: Log;
  readonly producer: Producer;
}

/**
 * Calls many logs at a fixed rate, whether or not earlier calls are answered. Callers that wait
 * for each answer would slow down with the cluster, and so hide an overload.
 */
export class OpenLoad {
  /** The calls of the constant load, without the extra calls that `excess` makes. */
  readonly calls: LoadCall[] = [];
  readonly #plan: LoadPlan;
  #batches = 0;

  constructor(plan: LoadPlan) {
    this.#plan = plan;
  }

  readonly steady: SteadyProgram = async (run) => {
    const { callsPerSecond, timeoutMs } = this.#plan;
    const targets = this.#targetsOf(run);
    // Each log gets one append before the measured load begins, so that the time for finding its
    // leader is not measured.
    for (const target of targets) await this.#append(run, target, undefined);
    await issue(run, targets, callsPerSecond, async (target) => {
      const call: LoadCall = { dueMs: run.operations.nowMs };
      this.calls.push(call);
      if (await this.#call(run, target, timeoutMs)) call.servedMs = run.operations.nowMs;
    });
  };

  /** Returns a program that overloads the cluster with extra calls until `signal` aborts. */
  excess(kind: OverloadKind, signal: AbortSignal): SteadyProgram {
    const { callsPerSecond, timeoutMs } = this.#plan;
    const limitsMs = kind === "burst" ? [timeoutMs] : SHORT_TIMEOUTS_MS;
    return (run) =>
      issue(
        { ...run, signal },
        this.#targetsOf(run),
        EXCESS_FACTOR * callsPerSecond,
        async (target) => {
          for (const limitMs of limitsMs) if (await this.#call(run, target, limitMs)) return;
        },
      );
  }

  #targetsOf({ client }: SteadyRun): readonly Target[] {
    return this.#plan.logs.map((operations) => {
      const log = partitionHandle(client, operations.log.name);
      return { operations, log, producer: log.producer() };
    });
  }

  #append(run: SteadyRun, target: Target, timeoutMs: number | undefined): Promise<void> {
    const { operations, producer } = target;
    const drawn = drawBatch(run.name, ++this.#batches, run.random, operations.keys);
    return append({ ...run, operations }, producer, drawn, { timeoutMs });
  }

  /** Makes one call, and returns whether it has succeeded. */
  async #call(run: SteadyRun, target: Target, timeoutMs: number | undefined): Promise<boolean> {
    try {
      if (run.random.next() < READ_SHARE) await target.log.offsets({ timeoutMs });
      else await this.#append(run, target, timeoutMs);
      return true;
    } catch (thrown) {
      if (thrown instanceof LogError) return false;
      throw thrown;
    }
  }
}

/**
 * Calls the targets in turn until the run's signal aborts, and then waits for the unanswered calls.
 */
async function issue(
  { host, random, signal }: SteadyRun,
  targets: readonly Target[],
  perSecond: number,
  call: (target: Target) => Promise<void>,
): Promise<void> {
  const calls: Promise<void>[] = [];
  for (let turn = 0; !signal.aborted; turn++) {
    calls.push(call(targets[turn % targets.length] as Target));
    await host.sleep(randomInteger(random, 500, 1500) / perSecond);
  }
  await Promise.all(calls);
}
