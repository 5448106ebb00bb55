import { LogIndex, type NodeId, Term } from "../../../src/common/brand.ts";
import type {
  Configuration,
  EntryId,
  HardState,
  LogTerms,
  Membership,
  RaftEvent,
  TermRun,
} from "../../../src/raft/index.ts";

export interface Entry {
  readonly term: Term;
  readonly value: string;
}

const MEMBERS = "members ";

/** The value of an entry that names the members. */
export function membersEntry(membership: Membership): string {
  return MEMBERS + JSON.stringify(membership);
}

/** The last configuration among the first `count` entries. */
export function newestConfiguration(
  entries: readonly Entry[],
  count: number,
): Configuration | undefined {
  const at = entries.findLastIndex(
    ({ value }, place) => place < count && value.startsWith(MEMBERS),
  );
  return configurationsIn([entries[at]?.value ?? ""], at)[0];
}

/** The configurations among `values`, which follow the entry at `prevIndex`. */
export function configurationsIn(
  values: readonly string[],
  prevIndex: number,
): readonly Configuration[] {
  return values.flatMap((value, at) => {
    if (!value.startsWith(MEMBERS)) return [];
    const membership = JSON.parse(value.slice(MEMBERS.length)) as Membership;
    return [{ index: LogIndex(prevIndex + at + 1), membership }];
  });
}

/** The id of the disk with which each node begins. Ids are compared only within one node. */
export const FIRST_DISK = "1";

/** The disk that `membership` knows under a name. */
export function namedDisk({ nodes }: Membership, id: NodeId): string {
  return nodes?.find(({ nodeId }) => nodeId === id)?.diskId ?? FIRST_DISK;
}

type LogWrite =
  | { readonly type: "truncate"; readonly from: LogIndex }
  | { readonly type: "append"; readonly entries: readonly Entry[]; readonly last: EntryId }
  | {
      readonly type: "install";
      readonly entries: readonly Entry[];
      readonly last: EntryId;
      readonly keepSuffix: boolean;
    };

/** What a sync answers. */
type LogSynced = Extract<RaftEvent, { type: "entriesPersisted" | "snapshotInstalled" }>;

const NOTHING: EntryId = { index: LogIndex(0), term: Term(0) };

export function runsOf(entries: readonly Entry[]): readonly TermRun[] {
  const runs: TermRun[] = [];
  for (const { term } of entries) {
    const last = runs.at(-1);
    if (last?.term === term) runs[runs.length - 1] = { term, count: last.count + 1 };
    else runs.push({ term, count: 1 });
  }
  return runs;
}

/** A disk that loses at a crash what was not synced. Log and hard state are separate files. */
export class TestDisk {
  /**
   * The log as its node sees it; `synced` is what a crash would leave. For the checks, both still
   * contain the entries of a truncated prefix, of which the node knows only `prev`.
   */
  entries: Entry[];
  synced: Entry[];
  hardState: HardState;
  diskId = FIRST_DISK;
  prev = NOTHING;
  /** Last entry of the newest checkpoint. */
  checkpoint = LogIndex(0);
  /** The commit that was saved last. The entries after the checkpoint must be applied again. */
  knownCommit = LogIndex(0);
  /** While set, it accepts writes and does not finish them. */
  hangs = false;
  readonly #faulty = new Set<Entry>();
  readonly #logWrites: LogWrite[] = [];
  readonly #hardStateWrites: HardState[] = [];

  constructor(entries: readonly Entry[] = [], term = 0, votedFor?: string) {
    this.entries = [...entries];
    this.synced = [...entries];
    this.hardState = { currentTerm: Term(term), votedFor };
  }

  /** The id of the disk that would replace this one. */
  get nextDiskId(): string {
    return String(Number(this.diskId) + 1);
  }

  /** Lowest corrupt entry of the log as its node sees it. */
  get firstFaulty(): LogIndex | undefined {
    if (this.#faulty.size === 0) return undefined;
    const { prev } = this;
    const isFaulty = (entry: Entry, at: number) => at >= prev.index && this.#faulty.has(entry);
    const at = this.entries.findIndex(isFaulty);
    return at < 0 ? undefined : LogIndex(at + 1);
  }

  isFaulty(entry: Entry | undefined): boolean {
    return entry !== undefined && this.#faulty.has(entry);
  }

  rot(entry: Entry): void {
    this.#faulty.add(entry);
  }

  /** Writes and syncs the original bytes in place of the corrupt ones. */
  repair(entry: Entry): void {
    this.#faulty.delete(entry);
  }

  /** What a start finds: the checkpoint's configuration, and the later ones that it can read. */
  terms(): LogTerms {
    const values = this.synced.map(({ value }) => value);
    const all = configurationsIn(values, 0);
    const covered = all.filter(({ index }) => index <= this.checkpoint);
    const later = all.slice(covered.length);
    const isCorrupt = ({ index }: Configuration): boolean => this.isFaulty(this.synced[index - 1]);
    return {
      prev: this.prev,
      runs: runsOf(this.synced.slice(this.prev.index)),
      configurations: [...covered.slice(-1), ...later.filter((one) => !isCorrupt(one))],
      unread: later.filter(isCorrupt).map(({ index }) => index),
    };
  }

  idAt(index: number): EntryId {
    const entry = this.entries[index - 1];
    return entry === undefined ? NOTHING : { index: LogIndex(index), term: entry.term };
  }

  /** The log now begins after the entry at `index`, which a checkpoint covers. */
  truncatePrefix(index: number): EntryId {
    this.prev = this.idAt(index);
    this.checkpoint = LogIndex(Math.max(this.checkpoint, index));
    return this.prev;
  }

  /** Replaces the log, or its prefix, by a snapshot, after all earlier writes. */
  install(
    entries: readonly Entry[],
    { last, keepSuffix }: { readonly last: EntryId; readonly keepSuffix: boolean },
  ): void {
    this.#logWrites.push({ type: "install", entries, last, keepSuffix });
  }

  truncateSuffix(from: LogIndex): void {
    this.entries.length = from - 1;
    this.#logWrites.push({ type: "truncate", from });
  }

  append(first: LogIndex, entries: readonly Entry[], last: EntryId): void {
    if (first !== this.entries.length + 1) throw new Error(`append at ${first} leaves a gap`);
    this.entries.push(...entries);
    this.#logWrites.push({ type: "append", entries, last });
  }

  persistHardState(hardState: HardState): void {
    this.#hardStateWrites.push(hardState);
  }

  /** Syncs the oldest write of the log, and earlier truncations. @returns what is durable now. */
  syncLog(): LogSynced | undefined {
    for (;;) {
      const write = this.hangs ? undefined : this.#logWrites.shift();
      if (write === undefined) return undefined;
      if (write.type === "append") {
        this.synced.push(...write.entries);
        return { type: "entriesPersisted", last: write.last };
      }
      if (write.type === "install") return this.#installed(write);
      this.synced.length = write.from - 1;
    }
  }

  #installed({ entries, last, keepSuffix }: Extract<LogWrite, { type: "install" }>): LogSynced {
    const kept = keepSuffix ? this.synced.slice(last.index) : [];
    this.synced = [...entries.map((entry) => ({ ...entry })), ...kept];
    this.entries = [...this.synced];
    if (last.index > this.prev.index) this.prev = last;
    this.checkpoint = LogIndex(Math.max(this.checkpoint, last.index));
    return { type: "snapshotInstalled", last };
  }

  #checkpointOf(index: LogIndex): LogIndex {
    const held = index <= this.synced.length;
    return held ? LogIndex(Math.max(this.checkpoint, index)) : this.checkpoint;
  }

  syncHardState(): HardState | undefined {
    const written = this.hangs ? undefined : this.#hardStateWrites.shift();
    if (written !== undefined) this.hardState = written;
    return written;
  }

  /** A received checkpoint may be on disk already, while its prefix of the log is unchanged. */
  crash(): void {
    for (const write of this.#logWrites) {
      if (write.type === "install" && write.keepSuffix && write.last.index % 2 === 0) {
        this.checkpoint = this.#checkpointOf(write.last.index);
      }
    }
    this.#logWrites.length = 0;
    this.#hardStateWrites.length = 0;
    this.entries = [...this.synced];
  }

  /** Loses synced entries, like an old backup or a disk that reported a false sync. */
  forget(lastIndex: number): void {
    this.synced.length = Math.max(lastIndex, this.prev.index);
    this.checkpoint = LogIndex(Math.min(this.checkpoint, this.synced.length));
    this.knownCommit = LogIndex(Math.min(this.knownCommit, this.synced.length));
    this.crash();
  }

  wipe(): void {
    this.diskId = this.nextDiskId;
    this.#faulty.clear();
    this.synced = [];
    this.prev = NOTHING;
    this.checkpoint = LogIndex(0);
    this.knownCommit = LogIndex(0);
    this.hardState = { currentTerm: Term(0), votedFor: undefined };
    this.crash();
  }
}
