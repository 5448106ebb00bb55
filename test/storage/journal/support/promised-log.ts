import { expect } from "vitest";
import { LogIndex, Offset, Term } from "../../../../src/common/brand.ts";
import type { Frame } from "../../../../src/common/frame.ts";
import type { EntryId } from "../../../../src/raft/types.ts";
import type { WriteAheadLog } from "../../../../src/storage/log/write-ahead-log.ts";
import type { LogStart } from "../../../../src/storage/types.ts";
import { endBehind } from "../../../../src/storage/journal/replay.ts";
import type { LogDirectory } from "../../../../src/storage/log-directory.ts";
import { parseFrames } from "../../../support/log-frames.ts";
import { append, data, Heard, other } from "../../log/support/log-bench.ts";

const ONE_SEGMENT = { segmentBytes: 64 << 20, segmentMs: undefined };

/** A log that begins behind `start`, and has at least the entry `last` with this chain. */
interface State {
  readonly start: number;
  readonly last: number;
  readonly chain: number;
}

/** What a log must hold after a crash. */
export interface LogPromise {
  /** One of these must be found. There are two while a reset is not durable yet. */
  readonly states: readonly State[];
  readonly committed: number;
  /** The chains of all entries that were ever appended to this log. */
  readonly appended: Set<number>;
  readonly mayBeDeleted?: boolean;
}

/** An open log that keeps track of what it has promised. */
export class PromisedLog extends Heard {
  promise: LogPromise = { states: [], committed: 0, appended: new Set() };
  readonly directory: LogDirectory;
  readonly #promised: () => void;
  #log: WriteAheadLog | undefined;
  #frames: readonly Frame[] = [];
  /** The entries that the latest cut removed, and the chain before them. */
  #cut: { readonly frames: readonly Frame[]; readonly chain: number } | undefined;
  #term = 0;

  /** @param promised Called whenever the log has promised more. */
  constructor(directory: LogDirectory, promised: () => void) {
    super();
    this.directory = directory;
    this.#promised = promised;
  }

  get log(): WriteAheadLog {
    if (this.#log === undefined) throw new Error("the log is not open yet");
    return this.#log;
  }

  get last(): number {
    return this.log.tail.last.index;
  }

  get isDurable(): boolean {
    return this.log.durable === this.last && !this.isResetting;
  }

  get isResetting(): boolean {
    return this.promise.states.length > 1;
  }

  /** Recovers the log, and checks that it has kept the promise of the previous process. */
  async open(before: LogPromise | undefined): Promise<void> {
    const log = await this.directory.openLog(this);
    this.#log = log;
    this.#frames = await this.read();
    const { states, committed, appended } = before ?? this.promise;
    const start = log.start.last.index;
    const isFound = (state: State) =>
      state.start === start && this.#chainAt(state.last) === state.chain;
    if (states.length > 0 && !states.some(isFound)) {
      throw new Error(`found ${start + 1} to ${this.last}, promised ${JSON.stringify(states)}`);
    }
    const strangers = this.#frames.filter(({ header }) => !appended.has(header.chain));
    expect(strangers.map(({ header }) => header.index)).toEqual([]);
    expect(log.corrupt).toEqual([]);
    this.#term = log.tail.last.term + 1;
    this.promise = {
      states: [this.#upTo(this.last)],
      committed: Math.max(committed, start),
      appended,
    };
  }

  async read(): Promise<readonly Frame[]> {
    const { start, tail } = this.log;
    const chunks: Uint8Array[] = [];
    for (let next = start.last.index + 1; next <= tail.last.index;) {
      const run = await this.log.read(LogIndex(next), 1 << 20, tail.last.index);
      chunks.push(...run.chunks);
      next = run.last.index + 1;
    }
    return parseFrames(chunks, start.chain);
  }

  override persisted(last: EntryId): void {
    this.#keep(last.index);
    super.persisted(last);
  }

  /**
   * Appends one entry of each size. The first entry is the same in all logs, so an entry of
   * another log would continue it.
   */
  append(...sizes: readonly (number | "roll")[]): void {
    const seed = this.promise.appended.size;
    const inputs = sizes.map((size) =>
      size === "roll" ? other("control", '{"control":"roll"}') : data(seed, 1, size),
    );
    const first = this.last === 0 ? [other("noop")] : [];
    this.#added(append(this.log, this.#term, [...first, ...inputs], ONE_SEGMENT));
  }

  /** Appends an entry that a test can find in the bytes of the files. */
  appendText(text: string): void {
    this.#added(append(this.log, this.#term, [other("control", text)], ONE_SEGMENT));
  }

  /** Saves the checkpoint at the end of the last sealed segment. */
  async saveCheckpoint(): Promise<LogStart> {
    const { lastIndex } = this.log.segments().findLast(({ state }) => state === "sealed") ?? {};
    const frame = this.#frames.find(({ header }) => header.index === lastIndex);
    if (frame === undefined) throw new Error("no segment is sealed");
    const { last, nextOffset, chain, timestamp } = endBehind(frame.header);
    const start = { last, nextOffset, chain, timestamp };
    await this.directory.checkpoints.save({ start, state: Buffer.from("{}") });
    return start;
  }

  /**
   * Deletes the segments up to `last`. This model of the log does not allow for a crash meanwhile.
   */
  async deleteUpTo({ last }: LogStart): Promise<void> {
    await this.log.truncatePrefix(last.index, { lastIncluded: last });
    this.#frames = this.#frames.filter(({ header }) => header.index > last.index);
    this.#keep(this.log.durable);
  }

  cut(from: number): void {
    const kept = from - 1 - this.log.start.last.index;
    this.#cut = { frames: this.#frames.slice(kept), chain: this.#chainAt(from - 1) ?? 0 };
    this.#frames = this.#frames.slice(0, kept);
    this.#term++;
    const { states } = this.promise;
    if (!this.isResetting && states.some(({ last }) => last >= from)) this.#keep(from - 1);
    this.log.truncateSuffix(LogIndex(from));
  }

  /** Takes back the latest cut, as a later leader does that still has those entries. */
  uncut(): void {
    const { frames = [], chain } = this.#cut ?? {};
    const from = frames[0]?.header.index ?? 0;
    if (from <= this.promise.committed || this.#chainAt(from - 1) !== chain) return;
    if (from <= this.last) this.cut(from);
    this.log.append(frames);
    this.#added(frames);
  }

  /** Commits the durable entries. */
  commit(): void {
    if (this.isResetting) return;
    this.promise = { ...this.promise, committed: this.log.durable };
    this.log.committed(this.log.durable);
  }

  /** Saves the checkpoint of a snapshot that ends far behind this log. */
  async receiveSnapshot(): Promise<LogStart> {
    const { nextOffset, chain, timestamp } = this.log.tail;
    const last = { index: LogIndex(this.last + 1000), term: Term(this.#term) };
    const start = { last, nextOffset: Offset(nextOffset + 1000), chain: chain >>> 1, timestamp };
    await this.directory.checkpoints.save({ start, state: Buffer.from("{}") });
    return start;
  }

  async reset(start: LogStart): Promise<void> {
    const { index } = start.last;
    const state = { start: index, last: index, chain: start.chain };
    this.promise = { ...this.promise, states: [...this.promise.states, state] };
    this.#frames = [];
    await this.log.reset(start);
    this.promise = { ...this.promise, committed: Math.max(this.promise.committed, index) };
    this.#keep(this.log.durable);
  }

  #added(frames: readonly Frame[]): void {
    this.#frames = [...this.#frames, ...frames];
    for (const { header } of frames) this.promise.appended.add(header.chain);
  }

  #keep(last: number): void {
    this.promise = { ...this.promise, states: [this.#upTo(last)] };
    this.#promised();
  }

  #upTo(last: number): State {
    return { start: this.log.start.last.index, last, chain: this.#chainAt(last) ?? -1 };
  }

  #chainAt(index: number): number | undefined {
    const { last, chain } = this.log.start;
    return index === last.index ? chain : this.#frames[index - last.index - 1]?.header.chain;
  }
}
