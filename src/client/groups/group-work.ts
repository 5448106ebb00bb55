import { invalid } from "../../common/errors.ts";
import { MAX_OPEN_JOBS } from "../../common/limits.ts";
import type { Cancel } from "../../common/platform.ts";
import { awaitReturned, resultsIn } from "../handler-results.ts";
import { inOwnContext } from "../own-context.ts";
import { checkRange } from "../queues/queue-options.ts";
import type { LogRecord } from "../record.ts";
import { kindOf } from "../shown-values.ts";
import { type AnyNames, rejectUnknownOptions } from "../usage-checks.ts";
import type { GroupOptions, GroupWorkOptions } from "./group-api.ts";
import type { GroupPartitions } from "./group-partitions.ts";
import type { Consumer, EndOfDelivery, HandlerResults } from "./group-run.ts";

/** Each report doubles this time, so that a program with slow handlers gets only a few. */
const FIRST_STALL_MS = 10_000;

/** Calls the functions that a program has given to `work`, and reports those that do not return. */
export class GroupWork<V> implements Consumer<V> {
  readonly concurrency: number;
  readonly waitsOutOutages: boolean;
  readonly endOfDelivery: EndOfDelivery;
  readonly position: Consumer<V>["position"];
  readonly onRevoked: Consumer<V>["onRevoked"];
  readonly #partitions: GroupPartitions;
  readonly #handler: (records: readonly LogRecord<V>[]) => unknown;
  /** The oldest call comes first. */
  readonly #running: { what: string | number; partition: number; sinceMs: number }[] = [];
  #stallMs = FIRST_STALL_MS;
  #cancelWatch: Cancel | undefined;

  constructor(
    partitions: GroupPartitions,
    handler: (records: readonly LogRecord<V>[]) => unknown,
    endOfDelivery: EndOfDelivery,
    { concurrency, onRevoked, position }: GroupWorkOptions,
  ) {
    this.#partitions = partitions;
    this.#handler = handler;
    this.endOfDelivery = endOfDelivery;
    this.concurrency = concurrency ?? 1;
    this.waitsOutOutages = !Number.isFinite(partitions.sourceAt(0).policy.maxOutageMs);

    if (position) this.position = (at) => this.#call("position", at, () => position(at));
    if (onRevoked) this.onRevoked = (at) => this.#call("onRevoked", at, () => onRevoked(at));
  }

  async handle(records: readonly LogRecord<V>[]): Promise<HandlerResults> {
    const { offset, partition } = records[0] as LogRecord<V>;
    const returned = await this.#call(offset, partition, () => this.#handler(records));

    const { hasSource } = this.#partitions;
    const results = resultsIn(returned, hasSource);
    if (hasSource || results.length === 0) return results;
    throw invalid(
      "the handler returned records, but the group has no source",
      "return nothing, or put the group in the log for the results, as in " +
        "log(RESULTS).group(NAME, { source: INPUT })",
    );
  }

  /** @param what the name of the function, or the first offset of a handler */
  async #call(what: string | number, partition: number, callback: () => unknown): Promise<unknown> {
    const call = { what, partition, sinceMs: this.#partitions.sourceAt(0).clock.nowMs() };
    this.#running.push(call);
    if (this.#cancelWatch === undefined) this.#watch();
    try {
      return await awaitReturned(await inOwnContext(callback));
    } finally {
      this.#running.splice(this.#running.indexOf(call), 1);
    }
  }

  #watch(): void {
    const { background, clock } = this.#partitions.sourceAt(0);
    const [oldest] = this.#running;
    this.#cancelWatch = undefined;
    if (oldest === undefined) return;

    const { partition, sinceMs, what } = oldest;
    const ranMs = clock.nowMs() - sinceMs;
    if (ranMs >= this.#stallMs) {
      const name = typeof what === "number" ? `handler for offset ${what}` : what;
      const text = `is held up: its ${name} has not returned for ${Math.round(ranMs / 1000)} s`;
      this.#partitions.warn(partition, text);
      this.#stallMs = 2 * ranMs;
    }
    this.#cancelWatch = background.after(Math.ceil(this.#stallMs - ranMs), () => this.#watch());
  }

  [Symbol.dispose](): void {
    this.#cancelWatch?.();
  }
}

/** @throws LogError INVALID_ARGUMENT */
export function checkWorkArguments(
  method: "work" | "workBatches",
  handler: unknown,
  options: GroupWorkOptions,
  names: AnyNames,
  from: GroupOptions["from"],
): void {
  if (typeof handler !== "function") {
    throw invalid(
      `the handler is ${kindOf(handler)}, not a function`,
      `write group.${method}(async (${method === "work" ? "record" : "records"}) => { … })`,
    );
  }
  rejectUnknownOptions(`group.${method}()`, options, names);
  checkRange("concurrency", options.concurrency, 1, MAX_OPEN_JOBS);
  for (const name of ["position", "onRevoked"] as const) {
    const given: unknown = options[name] ?? undefined;
    if (given === undefined || typeof given === "function") continue;
    throw invalid(`${name} is ${kindOf(given)}, not a function`, `write ${name}: (partition) => …`);
  }

  // Each restart before the first stored position would look for the end again, and skip records.
  if (!options.position || (from ?? "start") === "start") return;
  throw invalid(
    "the options from and position both say where the group begins",
    "leave out from; to begin later, store { logId: group.logId, offset } when position finds none",
  );
}
