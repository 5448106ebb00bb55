import type { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { FIRST_NAMED_ID, type FrameBlock, type ProducerStamp } from "../../../common/frame.ts";
import {
  type CursorKind,
  CursorTable,
  isCursorControl,
  nextAfter,
} from "../../../statemachine/cursors.ts";
import { checkControl } from "../../../statemachine/log-state.ts";
import { splitBatch } from "../../../wire/records/record-batch.ts";
import type { KeyIndex } from "../reads/key-index.ts";
import type { ProposedEntry, ReplicaContext } from "../replica-context.ts";
import type { AppendAck, Expectation } from "./append-api.ts";
import { StampedKeys } from "./stamped-keys.ts";

/**
 * The answer to an append that does not enter the log, once all that it depends on is committed.
 */
export type DeferredAnswer = () => AppendAck | LogError;

/**
 * Decides on the leader which appends of named producers, and which with conditions, enter the log.
 * It knows everything that this leader has stamped, committed or not: a table of committed entries
 * would accept a repetition whose first copy is still on its way to a majority.
 */
export class Admission {
  readonly #context: ReplicaContext;
  readonly #index: KeyIndex;
  #cursors = new CursorTable();
  /** Absent until the first condition on a key. */
  #keys: StampedKeys | undefined;

  constructor(context: ReplicaContext, index: KeyIndex) {
    this.#context = context;
    this.#index = index;
  }

  /** The named producers and groups as they will be when everything stamped is applied. */
  get cursors(): CursorTable {
    return this.#cursors;
  }

  /** This leader begins to accept appends: all entries before are applied. */
  begin(): void {
    this.#cursors = this.#context.state.cursors.copy();
    this.#keys = undefined;
  }

  /** `entries` are those of the frames. */
  stamped(frames: FrameBlock, entries: readonly ProposedEntry[]): void {
    if (this.#keys !== undefined)
      for (const [at, { payload, type }] of entries.entries())
        if (type === "data") this.#keys.stamped(payload, frames.baseOffset(at));
    if (this.#keys?.useless === true) this.#keys = undefined;
    for (let at = 0; at < frames.count; at++) {
      if (!frames.changesState(at)) continue;
      const frame = frames.frame(at);
      const control = checkControl(frame);
      const { timestamp } = frame.header;
      if (control === undefined) this.#cursors.appended(frame.header);
      else if (isCursorControl(control)) this.#cursors.apply(control, timestamp);
      else if (control.control === "time") this.#cursors.startPeriod(timestamp);
    }
  }

  /** Begins a group of appends that will be stamped together, after everything stamped so far. */
  group(): AppendChecks {
    const keys = () => (this.#keys ??= new StampedKeys(this.#index, this.#context.log.tail));
    return new AppendChecks(this.#context, this.#cursors, keys);
  }

  /** @throws LogError when the appends of this epoch cannot be accepted any more */
  checkEpoch(id: number, epoch: number): void {
    if (id >= FIRST_NAMED_ID && this.#cursors.get(id)?.epoch !== epoch)
      throw epochProblem(this.#cursors, id, epoch);
  }
}

/** Whether an append has a condition, or a producer that the log knows. */
export function needsAdmission({ expect, producer }: ProposedEntry): boolean {
  return expect !== undefined || (producer !== undefined && producer.id >= FIRST_NAMED_ID);
}

/** The appends that were admitted to one group, before they are stamped. */
export class AppendChecks {
  readonly #context: ReplicaContext;
  readonly #cursors: CursorTable;
  readonly #keys: () => StampedKeys;
  readonly #next = new Map<number, number>();
  /** Offset of the group's first record. */
  readonly #baseOffset: number;

  constructor(context: ReplicaContext, cursors: CursorTable, keys: () => StampedKeys) {
    this.#context = context;
    this.#cursors = cursors;
    this.#keys = keys;
    this.#baseOffset = context.log.tail.nextOffset;
  }

  /**
   * @param records how many the group has before this append
   * @returns nothing if the append enters the log
   */
  admit(append: ProposedEntry, records: number): DeferredAnswer | undefined {
    const { expect, payload, producer, recordCount } = append;
    const isNamed = producer !== undefined && producer.id >= FIRST_NAMED_ID;
    // A repetition of an append must not be refused because of its own first copy.
    const answer =
      (isNamed ? this.#known(producer, recordCount) : undefined) ??
      (isNamed ? this.#beyondEnd(producer, records) : undefined) ??
      (expect && (this.#unexpected(expect, records) ?? this.#unexpectedKey(expect, payload)));
    if (answer !== undefined) return answer;
    if (isNamed) {
      const { kind = "producer" } = this.#cursors.get(producer.id) ?? {};
      this.#next.set(producer.id, nextAfter(kind, producer.sequence, recordCount));
    }
    return undefined;
  }

  /** The answer to a repetition, or to an append that its producer may not make. */
  #known({ epoch, id, sequence }: ProducerStamp, recordCount: number): DeferredAnswer | undefined {
    const name = this.#cursors.get(id);
    if (name?.epoch !== epoch) return () => epochProblem(this.#cursors, id, epoch);
    const next = this.#next.get(id) ?? name.next;
    if (name.kind === "group" ? sequence > next : sequence >= next) return undefined;
    if (nextAfter(name.kind, sequence, recordCount) > next)
      return () => overlapping(sequence, next);
    return () => this.#firstCopy(name.kind, id, sequence);
  }

  /** The answer to a group's append whose position follows records that the log does not have. */
  #beyondEnd({ id, sequence }: ProducerStamp, records: number): DeferredAnswer | undefined {
    const end = this.#baseOffset + records;
    const { kind, source } = this.#cursors.get(id) ?? {};
    if (sequence <= end || kind !== "group" || source !== undefined) return undefined;
    return () => commitBeyondEnd(sequence, end);
  }

  /** Asked when the first copy is applied. */
  #firstCopy(kind: CursorKind, id: number, sequence: number): AppendAck | LogError {
    const { latest = [] } = this.#context.state.cursors.get(id) ?? {};
    const first = latest.findLast(
      (one) => one.sequence === sequence || (one.sequence < sequence && sequence < one.next),
    );
    if (first === undefined && kind === "group") return notAhead(sequence);
    // All appends since the oldest that is remembered are known: this one was never written.
    if (first === undefined && sequence >= (latest[0]?.sequence ?? 0)) return skipped(sequence);
    if (first === undefined) return FORGOTTEN;
    const { index, offset, term } = first;
    return { offset: (offset + sequence - first.sequence) as Offset, term, index, duplicate: true };
  }

  #unexpected({ nextOffset }: Expectation, records: number): DeferredAnswer | undefined {
    const actual = this.#baseOffset + records;
    if (nextOffset === undefined || nextOffset === actual) return undefined;
    return () =>
      new LogError("EXPECTATION_FAILED", `the next offset is ${actual}, not ${nextOffset}`, {
        actualOffset: actual,
        hint: "somebody else has appended: read what is new, and decide again",
      });
  }

  #unexpectedKey({ lastKeyOffset }: Expectation, payload: Uint8Array): DeferredAnswer | undefined {
    if (lastKeyOffset === undefined) return undefined;
    const key = splitBatch(payload)[0]?.key;
    if (key === undefined) return () => NO_KEY;
    const newest = this.#keys().newest(key);
    if (newest instanceof LogError) return () => newest;
    // A deleted key is as good as none; the offset of its tombstone is right, too.
    const actual = newest === undefined || newest.isTombstone ? null : newest.offset;
    if (lastKeyOffset === actual || lastKeyOffset === newest?.offset) return undefined;
    const found =
      actual === null ? "there is no such key" : `the value of the key is that of offset ${actual}`;
    return () =>
      new LogError("EXPECTATION_FAILED", found, {
        actualOffset: actual,
        hint: "somebody else has changed the key: read it, and decide again",
      });
  }
}

const NO_KEY = new LogError("INVALID_ARGUMENT", "a condition on a key, and a record without one", {
  hint: "the first record of the batch must have the key",
});

const FORGOTTEN = { offset: 0, term: 0, index: 0, duplicate: true } as AppendAck;

/** Why an append of `epoch`, which is not the present one, is refused. */
function epochProblem(cursors: CursorTable, id: number, epoch: number): LogError {
  const { kind } = cursors.get(id) ?? {};
  if (kind === undefined)
    return new LogError("SEQUENCE_CONFLICT", `the log has forgotten the producer ${id}`, {
      outcome: "unknown",
      hint: "its name was not used for too long, or was deleted: open it again",
    });
  return new LogError("PRODUCER_FENCED", `epoch ${epoch} of this ${kind} has ended`, {
    outcome: "unknown",
    hint: "another program, or another connection of this one, has opened the same name",
  });
}

/** A group's position was committed without this append, so it is no repetition. */
function notAhead(position: number): LogError {
  return new LogError("SEQUENCE_CONFLICT", `the group has already committed offset ${position}`, {
    outcome: "unknown",
    hint: "an append that commits a position must move the group forward",
  });
}

/** The group would skip the records that get the offsets from `end` up to `position`. */
export function commitBeyondEnd(position: number, end: number): LogError {
  return new LogError(
    "INVALID_ARGUMENT",
    `the group cannot commit position ${position}: the log ends at offset ${end}`,
    {
      hint:
        "the position is not of this log, which may have been restored or replaced: " +
        "start the member again, and it continues where the group is",
    },
  );
}

function skipped(sequence: number): LogError {
  return new LogError("SEQUENCE_CONFLICT", `a later append has passed sequence ${sequence}`, {
    hint: "it is not in the log, and cannot be written any more under this sequence",
  });
}

function overlapping(sequence: number, next: number): LogError {
  return new LogError(
    "SEQUENCE_CONFLICT",
    `the batch begins with sequence ${sequence}, and a part of it is in the log: ${next} is next`,
    { outcome: "unknown", hint: "repeat appends with the same records in a batch" },
  );
}
