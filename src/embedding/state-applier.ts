import type { LogRecord } from "../client/record.ts";
import { TimeSlice } from "../client/time-slice.ts";
import { LogError } from "../common/errors.ts";
import { isBytes } from "../common/realms.ts";
import { sleep } from "../common/scope.ts";
import type { StatePiece } from "../wire/records/state-pieces.ts";
import type { LeaderTerms } from "./leader-terms.ts";
import { MachineError } from "./machine-calls.ts";
import type { StateAppends } from "./state-appends.ts";
import { PAUSE_MS, type StateContext } from "./state-context.ts";
import { StateDigests } from "./state-digests.ts";
import { placeOf, StatePositions } from "./state-positions.ts";
import { StateRestorer } from "./state-restorer.ts";
import type { StateSaver } from "./state-saver.ts";
import { pieceIn, StateSnapshotReader } from "./state-snapshots.ts";
import { OutdatedMachine, versionNeededBy } from "./state-versions.ts";

/** The parts that act when the state has advanced. */
interface Dependents<Result> {
  readonly appends: StateAppends<Result>;
  readonly saver: StateSaver;
  readonly terms: LeaderTerms;
}

/** The one loop that changes the state: it applies records, and restores what the log has lost. */
export class StateApplier<Result> {
  readonly #context: StateContext<Result>;
  readonly #parts: Dependents<Result>;
  readonly #digests: StateDigests;
  readonly #positions: StatePositions;
  readonly #restorer: StateRestorer;
  readonly #slice: TimeSlice;
  #snapshots = new StateSnapshotReader();
  #phase: "opening" | "restoring" | "applying" = "opening";
  /** The offset of the next record to read. */
  #next = 0;
  /** A stored state includes the records before this offset. They are read only for snapshots. */
  #storedTo = 0;
  /** The record that was applied last, or the place at which the state was opened or restored. */
  #last: LogRecord | string | undefined;
  /** The highest `stateVersion` that any record so far has needed. */
  #needs = 0;
  #checksFirstApply: boolean;
  #willAnnounce = false;

  constructor(context: StateContext<Result>, parts: Dependents<Result>) {
    this.#context = context;
    this.#parts = parts;
    this.#digests = new StateDigests(context);
    this.#positions = new StatePositions(context);
    this.#restorer = new StateRestorer(context);
    this.#slice = new TimeSlice(context);
    this.#checksFirstApply = context.calls.isStored;
  }

  /** Says what the state is waiting for, if that is known. */
  get whyBehind(): string | undefined {
    const { calls, log } = this.#context;
    if (this.#parts.saver.holdsState) {
      return "apply() waits for the last chunk of snapshot(), because freezesSnapshot is not set";
    }
    const why = log.corruption ?? calls.whyBusy;
    if (why !== undefined || this.#phase !== "restoring") return why;
    if (!this.#restorer.isSearching) return "a snapshot is being restored";
    return `the log begins at offset ${log.start}, and has no snapshot of it yet`;
  }

  /** Follows the log until the node stops or the machine cannot continue. Never rejects. */
  async run(): Promise<void> {
    const { embedded, fail, scheduler, stopping } = this.#context;
    embedded.appliedTo = 0;
    while (!stopping.aborted && embedded.whyPaused === undefined) {
      try {
        if (this.#phase === "applying") await this.#follow();
        else if (this.#phase === "restoring") await this.#restore();
        else await this.#open();
      } catch (thrown) {
        if (thrown instanceof MachineError) fail(thrown);
        else if (thrown instanceof OutdatedMachine) this.#pause(thrown);
        else await sleep(scheduler, PAUSE_MS, stopping).catch(() => undefined);
      }
    }
    embedded.pinnedFrom = undefined;
  }

  /** Fails the calls that wait for the state, and all later ones. */
  refuse(error: LogError): void {
    this.#context.progress.refuse(error);
    this.#parts.appends.refuse(error);
    this.#parts.saver.consider();
  }

  get #place(): string | undefined {
    const last = this.#last;
    return typeof last === "object" ? placeOf(last, last.offset + 1) : last;
  }

  async #open(): Promise<void> {
    const { log } = this.#context;
    // This fails until the node knows what is committed, and so where the log begins.
    await log.end("local");
    const stored = await this.#positions.find();
    if (stored === undefined) await this.#digests.forget();
    this.#last = stored?.place;
    this.#storedTo = stored?.next ?? 0;
    this.#continueAtLogStart();
  }

  #continueAtLogStart(): void {
    const { log } = this.#context;
    this.#snapshots = new StateSnapshotReader();
    this.#phase = this.#storedTo < log.start ? "restoring" : "applying";
    if (this.#phase === "applying") this.#next = log.start;
  }

  async #restore(): Promise<void> {
    const { calls, embedded, node, progress, stopping } = this.#context;
    const { saver } = this.#parts;

    progress.suspend();
    await saver.cancel(new LogError("UNAVAILABLE", `${node.nodeId} must restore its state`));

    const snapshot = await this.#restorer.find((error) => {
      embedded.isLost = true;
      this.refuse(error);
    });
    const { covered, last, needs, place = placeOf(last, covered) } = snapshot;
    saver.noteSnapshot(snapshot);
    this.#need(needs, last.offset);

    // The state is equal to the snapshot if both end with the same record.
    if (place !== this.#place) {
      this.#last = undefined;
      await calls.restore(snapshot, this.#restorer.piecesOf(snapshot), this.#positions.at(place));
      stopping.throwIfAborted();
      await this.#positions.checkRestore(place);
      await this.#digests.restored(covered);
    }

    stopping.throwIfAborted();
    this.#last = place;
    this.#next = this.#storedTo = covered;
    this.#phase = "applying";
    embedded.isLost = false;
    progress.accept();
  }

  /** Applies the records of one read, and waits if there are no more. */
  async #follow(): Promise<void> {
    const { embedded, log, stopping } = this.#context;
    embedded.pinnedFrom = this.#next;
    const batch = await log.read(this.#next);
    if (batch === undefined) return this.#continueAtLogStart();

    this.#parts.saver.noteRead(batch.bytes);
    for (const record of batch.records) {
      if (this.#slice.isOver) {
        this.#announce();
        await this.#slice.next();
      }
      if (stopping.aborted) return;

      const pending = this.#take(record);
      if (pending !== undefined) {
        this.#announceSoon();
        await pending;
      }
      embedded.appliedTo = this.#next = record.offset + 1;
    }

    this.#announce();
    this.#parts.saver.consider();
    if (this.#next >= log.highWatermark) await log.waitFor(this.#next);
  }

  #take(record: LogRecord): Promise<void> | undefined {
    if (record.headers.size > 0) {
      this.#need(versionNeededBy(record), record.offset);
      const piece = pieceIn(record);
      if (piece !== undefined) return this.#takePiece(record, piece);
    }
    return record.offset < this.#storedTo ? undefined : this.#apply(record);
  }

  #apply(record: LogRecord): Promise<void> | undefined {
    const { calls, clock, observer } = this.#context;
    this.#last = record;
    const own = withOwnBytes(record);
    const position = calls.isStored ? this.#positions.at(this.#place) : undefined;
    observer?.applying?.(own, position);
    const startMs = clock.nowMs();
    const result = calls.apply(own, position);
    if (!(result instanceof Promise)) return this.#applied(record, result, startMs);
    return result.then((awaited: Result) => this.#applied(record, awaited, startMs));
  }

  #applied(record: LogRecord, result: Result, startMs: number): Promise<void> | undefined {
    const { clock, observer, stopping } = this.#context;
    this.#parts.appends.applied(record.offset, result, clock.nowMs() - startMs);
    this.#parts.saver.noteApplied(record);
    observer?.applied?.(record, result);
    if (!this.#checksFirstApply || stopping.aborted) return undefined;
    this.#checksFirstApply = false;
    return this.#positions.checkFirstApply();
  }

  async #takePiece(record: LogRecord, { id, piece, pieces }: StatePiece): Promise<void> {
    const { calls, node } = this.#context;
    const { saver } = this.#parts;

    const snapshot = this.#snapshots.read(record);
    if (snapshot !== undefined) {
      saver.noteSnapshot(snapshot);
      await this.#digests.compare(snapshot);
    }

    // An earlier release writes the count into every piece, and has its snapshot by the first one.
    if (piece > 0 || pieces > 0 || record.offset < this.#storedTo) return;
    saver.noteFirstPiece(id);
    const text = await this.#digests.compute(record.offset);
    await saver.freeze(id, {
      covered: record.offset,
      needs: this.#needs,
      place: this.#place,
      digest: text === undefined ? text : { text, nodeId: node.nodeId, version: calls.version },
    });
  }

  /** Wakes whatever waits for the records applied so far. */
  #announce(): void {
    const { embedded, progress } = this.#context;
    embedded.appliedTo = embedded.pinnedFrom = this.#next;
    progress.advance(this.#next);
    this.#parts.appends.advance(this.#next);
    this.#parts.terms.wake();
  }

  /** Keeps a slow method from delaying the callers of earlier records. Fast ones share one call. */
  #announceSoon(): void {
    if (this.#willAnnounce) return;
    const { progress, scheduler } = this.#context;
    this.#willAnnounce = true;
    scheduler.defer(() => {
      this.#willAnnounce = false;
      if (this.#phase === "applying" && progress.refusal === undefined) this.#announce();
    });
  }

  /** @throws OutdatedMachine */
  #need(version: number, offset: number): void {
    const own = this.#context.calls.version;
    if (version > own) throw new OutdatedMachine(offset, version, own);
    this.#needs = Math.max(this.#needs, version);
  }

  #pause({ message, needed }: OutdatedMachine): void {
    const { embedded, node, warn } = this.#context;
    if (this.#phase === "applying") this.#announce();
    embedded.isLost = false;
    embedded.whyPaused = message;
    const paused = `the state of ${node.nodeId} is paused: ${message}`;
    const hint = `restart ${node.nodeId} with a program whose stateVersion is at least ${needed}`;
    warn(`${paused}; ${hint}`);
    this.refuse(new LogError("UNAVAILABLE", paused, { hint }));
  }
}

/** Copies a record's bytes, because the state machine may keep and change them. */
export function withOwnBytes(record: LogRecord): LogRecord {
  const { key, value } = record;
  const ownKey = isBytes(key) ? Buffer.from(key) : key;
  return { ...record, key: ownKey, value: value && Buffer.from(value) };
}
