import { assert } from "../../common/assert.ts";
import { LogIndex, Offset, Term } from "../../common/brand.ts";
import { isCount, isPlainObject, isText } from "../../common/json-fields.ts";
import type { EntryId } from "../../raft/index.ts";
import type { HardStateRecord, LogStart, SegmentRef } from "../types.ts";
import type { FileSystem } from "./file-system.ts";
import { HARD_STATE_FILE } from "./layout.ts";
import {
  PairedRecord,
  type RecordFormat,
  type RecordPair,
  repairNotes,
  winnerOf,
} from "./paired-record.ts";

/** The hard state, and whether the node may vote. A false `trusted` survives restarts. */
export interface StoredHardState {
  readonly record: HardStateRecord;
  readonly trusted: boolean;
}

/**
 * The format of the hard state. The body is `{currentTerm, votedFor?, incarnation, firstSegment?,
 * activeSegment?, snapshot?, committed?, compactedTo?, reset?, journal?, recent?, trusted}`. A log
 * with `reset` begins after the entry `snapshot`. `journal` is the id of the journal that may have
 * the newest entries. Earlier releases set `recent` to 1 instead.
 */
export const HARD_STATE_FORMAT: RecordFormat<StoredHardState> = {
  name: HARD_STATE_FILE,
  magic: "BALSA-HS",
  // A program that does not know the journal must not start while entries may be in it.
  version: 3,
  versionOf({ record: { journalId, oldJournal } }) {
    if (journalId !== undefined) return 3;
    return oldJournal ? 2 : 1;
  },
  // The file is one sector, which is quick to write. It never grows, so a sync does not have to
  // write a new file size.
  fileBytes: 512,
  encode({
    record: { lastIncluded, compactedTo, reset, journalId, oldJournal, ...record },
    trusted,
  }) {
    const { nextOffset, chain, timestamp } = reset ?? {};
    assert(
      reset === undefined || reset.last.index === lastIncluded?.index,
      "a log is reset to the snapshot",
    );

    return {
      ...record,
      // A reset replaces the entry, and the sector has no room for both.
      committed: reset === undefined ? record.committed : undefined,
      snapshot: lastIncluded,
      compactedTo: compactedTo === 0 ? undefined : compactedTo,
      reset: reset && { nextOffset, chain, timestamp },
      journal: journalId,
      recent: oldJournal ? 1 : undefined,
      trusted,
    };
  },
  decode(body) {
    const { currentTerm, votedFor, incarnation, trusted, compactedTo = 0, recent = 0 } = body;
    const firstSegment = segmentRef(body["firstSegment"]);
    const activeSegment = segmentRef(body["activeSegment"]);
    const lastIncluded = entryId(body["snapshot"]);
    if (!isCount(currentTerm) || !isCount(incarnation) || typeof trusted !== "boolean") {
      return undefined;
    }
    if (votedFor !== undefined && !isText(votedFor)) return undefined;

    const { journal: journalId } = body;
    if (journalId !== undefined && !isCount(journalId)) return undefined;
    if (recent !== 0 && recent !== 1) return undefined;
    if (firstSegment === "wrong" || activeSegment === "wrong" || lastIncluded === "wrong") {
      return undefined;
    }

    const reset = logStart(body["reset"], lastIncluded);
    const committed = entryId(body["committed"]);
    if (!isCount(compactedTo) || reset === "wrong" || committed === "wrong") return undefined;

    const manifest = { firstSegment, activeSegment, lastIncluded, committed };
    const term = Term(currentTerm);
    const prefix = { compactedTo: LogIndex(compactedTo), reset };
    const journal = { journalId, oldJournal: recent === 1 };
    return {
      record: { currentTerm: term, votedFor, incarnation, ...manifest, ...prefix, ...journal },
      trusted,
    };
  },
};

function segmentRef(value: unknown): SegmentRef | undefined | "wrong" {
  if (value === undefined) return undefined;
  if (!isPlainObject(value)) return "wrong";
  const { baseOffset, firstIndex } = value;
  if (!isCount(baseOffset) || !isCount(firstIndex)) return "wrong";
  return { baseOffset: Offset(baseOffset), firstIndex: LogIndex(firstIndex) };
}

function entryId(value: unknown): EntryId | undefined | "wrong" {
  if (value === undefined) return undefined;
  if (!isPlainObject(value)) return "wrong";
  const { index, term } = value;
  if (!isCount(index) || !isCount(term)) return "wrong";
  return { index: LogIndex(index), term: Term(term) };
}

function logStart(value: unknown, last: EntryId | undefined): LogStart | undefined | "wrong" {
  if (value === undefined) return undefined;
  if (!isPlainObject(value) || last === undefined) return "wrong";
  const { nextOffset, chain, timestamp } = value;
  if (!isCount(nextOffset) || !isCount(chain) || !isCount(timestamp)) return "wrong";
  return { last, nextOffset: Offset(nextOffset), chain, timestamp };
}

const FIRST_START: HardStateRecord = {
  currentTerm: Term(0),
  votedFor: undefined,
  incarnation: 1,
  firstSegment: undefined,
  activeSegment: undefined,
  lastIncluded: undefined,
  compactedTo: LogIndex(0),
  reset: undefined,
  journalId: undefined,
  oldJournal: false,
};

/**
 * The number of terms that a new cluster skips when it begins with an old cluster's log. The old
 * cluster may have held more elections than that log shows. Producers that are still running reject
 * a leader of an older term than they know, and no two entries may have the same index and term.
 */
export const SKIPPED_TERMS = 1000;

/** Stores the term, the vote and the manifest in `hard-state.0` and `hard-state.1`. */
export class HardStateStore {
  readonly #record: PairedRecord<StoredHardState>;

  private constructor(record: PairedRecord<StoredHardState>) {
    this.#record = record;
  }

  /**
   * Opens or creates the record, repairs its files, and durably increases the incarnation by one.
   * @param unused True if the node cannot have voted or promised anything yet. A missing record
   *   then counts as a fresh one.
   * @param notes Receives one sentence for each problem that was found.
   */
  static async open(
    fileSystem: FileSystem,
    pair: RecordPair<StoredHardState>,
    unused: boolean,
    notes: string[],
  ): Promise<HardStateStore> {
    if (winnerOf(pair) !== undefined) notes.push(...repairNotes(pair));
    else if (!unused) {
      notes.push(
        `neither ${pair.paths[0]} nor ${pair.paths[1]} holds a valid record: this node may have ` +
          `voted and cannot know, so it does not vote`,
      );
    }

    const fresh = { record: FIRST_START, trusted: unused };
    const store = new HardStateStore(await PairedRecord.open(fileSystem, pair, fresh));
    if (winnerOf(pair) !== undefined) {
      await store.update({ incarnation: store.current.incarnation + 1 });
    }
    return store;
  }

  get current(): HardStateRecord {
    return this.#record.current.record;
  }

  /** False if the record was ever lost. The node may then have voted, and must not vote. */
  get trusted(): boolean {
    return this.#record.current.trusted;
  }

  /**
   * Merges `patch` into the latest record, and resolves when both files are synced. Calls may
   * overlap: patches that arrive during a write share the next write.
   * @throws FatalError("io") if the write fails. The failure is permanent, and the process must
   *   stop.
   */
  update(patch: Partial<HardStateRecord>): Promise<void> {
    const written = this.#record.update(({ record, trusted }) => ({
      record: { ...record, ...patch },
      trusted,
    }));
    // The extra step lets the next write begin before the caller continues, so the caller's further
    // updates go into a later write.
    return written.then(() => undefined);
  }

  /**
   * Starts a new cluster on this disk. Earlier votes and an earlier loss of the record are ignored.
   */
  beginCluster(currentTerm: Term): Promise<void> {
    return this.#record.update(({ record }) => ({
      record: { ...record, currentTerm, votedFor: undefined },
      trusted: true,
    }));
  }

  close(): Promise<void> {
    return this.#record.close();
  }
}
