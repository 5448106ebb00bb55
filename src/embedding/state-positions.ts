import type { LogRecord } from "../client/record.ts";
import { MachineError } from "./machine-calls.ts";
import type { StateContext } from "./state-context.ts";

/**
 * A position is `<cluster id> <place>`, and a place is `<next> <offset> <term> <timestamp>`. The
 * state includes the records before `next`. The rest identifies the record that it got last,
 * because a cluster that was restored from a backup reuses offsets.
 */
const POSITION = /^(\S+) ((\d+) (\d+) \d+ \d+)$/;

/** The place in the log of a state that an earlier process has stored. */
export interface StoredPlace {
  readonly place: string;
  /** The offset of the next record to apply, or undefined if the log no longer has the place. */
  readonly next: number | undefined;
}

type RecordIdentity = Pick<LogRecord, "offset" | "term" | "timestamp">;

export function placeOf({ offset, term, timestamp }: RecordIdentity, next: number): string {
  return `${next} ${offset} ${term} ${timestamp}`;
}

/** Ties a state on disk to its place in the log. */
export class StatePositions {
  readonly #context: StateContext;
  #clusterId: string | undefined;
  #atStart: string | undefined;

  constructor(context: StateContext) {
    this.#context = context;
  }

  /** Returns the position that the machine must store, or undefined if it stores none. */
  at(place: string | undefined): string | undefined {
    if (!this.#context.calls.isStored || place === undefined) return undefined;
    return `${this.#clusterId} ${place}`;
  }

  /**
   * Finds the place of the stored state, if there is one.
   * @throws MachineError if the state does not belong to this log
   * @throws LogError if that is not known yet
   */
  async find(): Promise<StoredPlace | undefined> {
    const { calls, log, node } = this.#context;
    if (!calls.isStored) return undefined;

    this.#clusterId = node.defaultLog.status().clusterId;
    if (this.#clusterId === undefined) throw new Error("the id of the cluster is not known yet");

    this.#context.stopping.throwIfAborted();
    this.#atStart ??= await calls.storedPosition();
    if (this.#atStart === undefined) return undefined;

    const [, clusterId, place, ...numbers] = POSITION.exec(this.#atStart) ?? [];
    const [next = 0, offset = 0] = numbers.map(Number);
    if (place === undefined) {
      throw new MachineError(
        `storedPosition() returned ${JSON.stringify(this.#atStart)}, which is no position: ` +
          "store the second argument of apply() and restore() unchanged",
      );
    }
    if (clusterId !== this.#clusterId) {
      throw this.#foreign(`it is from cluster ${clusterId}, and this is ${this.#clusterId}`);
    }

    const end = await log.endUnlessStopped(offset < log.highWatermark ? "local" : "linearizable");
    if (offset >= end) {
      throw this.#foreign(`it includes offset ${offset}, and the log ends before offset ${end}`);
    }

    const batch = await log.read(offset);
    if (batch === undefined) return { place, next: undefined };
    const [record] = batch.records;
    if (record === undefined || placeOf(record, next) !== place) {
      throw this.#foreign(`it was built from another record at offset ${offset}`);
    }
    return { place, next };
  }

  /** Only warns, because a command that changes nothing need not store its position. */
  async checkFirstApply(): Promise<void> {
    const { calls, warn } = this.#context;
    if ((await calls.storedPosition()) !== this.#atStart) return;
    warn(
      "apply() of the state machine has not stored its position. Store its second argument with " +
        "each change, and return it from storedPosition(), or a restart applies records twice.",
    );
  }

  /** @throws MachineError if a restart would take the restored state for another one */
  async checkRestore(place: string): Promise<void> {
    const { calls } = this.#context;
    if (!calls.isStored) return;
    this.#atStart = await calls.storedPosition();
    if (this.#atStart === this.at(place)) return;
    throw new MachineError(
      "the state machine has not stored the position of a snapshot: store the second argument " +
        "of restore() or restoreChunks() with the state, and return it from storedPosition()",
    );
  }

  #foreign(why: string): MachineError {
    return new MachineError(
      `the stored state of ${this.#context.node.nodeId} does not belong to its default log: ` +
        `${why}. Check the data directory. If it is the right one, move the state's files away ` +
        "and start again; the node then has only what this log holds",
    );
  }
}
