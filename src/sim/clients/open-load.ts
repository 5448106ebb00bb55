import type { Log } from "../../client/log.ts";
import type { Producer } from "../../client/producer.ts";
import { LogError } from "../../common/errors.ts";
import { randomInteger } from "../../common/ports.ts";
import type { Excess, LoadCall } from "../observations/overload-record.ts";
import { drawBatch } from "./batch.ts";
import type { Operations } from "./operations.ts";
import { append, type SteadyProgram, type SteadyRun } from "./steady-programs.ts";

/** The fraction of the calls that read the end of a log. The others append. */
const READ_SHARE = 0.2;
/** The steady load takes half of the processors, so this is about three times what they can do. */
const EXCESS_FACTOR = 6;
/** Impatient callers give up after this time, and try again at once. */
const IMPATIENT = { timeoutMs: 300, attempts: 4 } as const;

export interface LoadPlan {
  /** The histories of the logs that get the calls. */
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
  /** The calls of the steady load. */
  readonly calls: LoadCall[] = [];
  readonly #plan: LoadPlan;
  #batches = 0;

  constructor(plan: LoadPlan) {
    this.#plan = plan;
  }

  readonly steady: SteadyProgram = (run) =>
    this.#issue(
      run,
      this.#plan.callsPerSecond,
      () => false,
      async (target) => {
        const call: LoadCall = { dueMs: run.operations.nowMs };
        this.calls.push(call);
        if (await this.#call(run, target, this.#plan.timeoutMs))
          call.servedMs = run.operations.nowMs;
      },
    );

  /** Returns a program that makes too many calls until `isOver`. */
  excess(kind: Excess, isOver: () => boolean): SteadyProgram {
    const { callsPerSecond, timeoutMs } = this.#plan;
    return (run) =>
      this.#issue(run, EXCESS_FACTOR * callsPerSecond, isOver, async (target) => {
        if (kind === "burst") return void (await this.#call(run, target, timeoutMs));
        for (let attempt = 0; attempt < IMPATIENT.attempts; attempt++)
          if (await this.#call(run, target, IMPATIENT.timeoutMs)) return;
      });
  }

  async #issue(
    { client, host, random, signal }: SteadyRun,
    perSecond: number,
    isOver: () => boolean,
    call: (target: Target) => Promise<void>,
  ): Promise<void> {
    const targets = this.#plan.logs.map((operations) => {
      const log = client.log(operations.log.name);
      return { operations, log, producer: log.producer() };
    });
    const calls: Promise<void>[] = [];
    for (let turn = 0; !signal.aborted && !isOver(); turn++) {
      calls.push(call(targets[turn % targets.length] as Target));
      await host.sleep(randomInteger(random, 500, 1500) / perSecond);
    }
    await Promise.all(calls);
  }

  /** Makes one call, and returns whether it has succeeded. */
  async #call(
    run: SteadyRun,
    { log, operations, producer }: Target,
    timeoutMs: number | undefined,
  ): Promise<boolean> {
    const { name, random } = run;
    try {
      if (random.next() < READ_SHARE) await log.offsets({ timeoutMs });
      else {
        const drawn = drawBatch(name, ++this.#batches, random, operations.keys);
        await append({ ...run, operations }, producer, drawn, { timeoutMs });
      }
      return true;
    } catch (thrown) {
      if (thrown instanceof LogError) return false;
      throw thrown;
    }
  }
}
