import type { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { payloadOf } from "../../../common/frame.ts";
import { isDefaultLog } from "../../../common/log-id.ts";
import { join, STATE_MARK_FILE } from "../../../storage/disk/layout.ts";
import { iterateFrames } from "../../../wire/records/frame-records.ts";
import { stateHeadersIn } from "../../../wire/records/state-pieces.ts";
import { deletesRecords } from "../embedded-state.ts";
import { settingsInForce } from "../features.ts";
import type { ReadApi } from "../reads/read-api.ts";
import type { ReplicaContext } from "../replica-context.ts";

const READ_BYTES = 512 << 10;

/** A program trims its log to the offset that it has saved, so its state is near the start. */
const SEARCH_BYTES = 64 << 20;

/**
 * The limit for a log that begins with a whole segment, as it does under retention. Every start of
 * an ordinary log repeats the search, and a short run must still have the time to delete.
 */
const SHORT_SEARCH_BYTES = 4 << 20;

const IGNORED =
  "this node ignores retention and compaction, because a program of createNode builds its state " +
  "from the log: unset them, or give up the state as docs/reference/embedding.md shows";

/**
 * Finds out whether a node that is alone runs on the directory of a program with a state machine,
 * without that program. Retention and compaction would then destroy the state.
 */
export class StoppedState {
  readonly #context: ReplicaContext;
  readonly #reader: ReadApi;
  readonly #searched: () => void;
  #search: Promise<boolean> | undefined;
  #isFound: boolean | undefined;
  #hasWarned = false;

  constructor(context: ReplicaContext, reader: ReadApi, searched: () => void) {
    this.#context = context;
    this.#reader = reader;
    this.#searched = searched;
  }

  get isFound(): boolean {
    return this.#isFound === true;
  }

  get isSearching(): boolean {
    return this.#search !== undefined && this.#isFound === undefined;
  }

  /** Warns once if the log has settings that the node ignores for the sake of the state. */
  warnOfSettings(): void {
    if (!this.isFound || this.#hasWarned || !deletesRecords(settingsInForce(this.#context))) return;
    this.#hasWarned = true;
    this.#context.warn?.(IGNORED);
  }

  /** Whether the log is known to have no such state. If that is unknown, the search begins. */
  allowsDeletion(): boolean {
    if (!this.#isPossible()) return true;
    if (this.#isFound === undefined) this.find().catch(this.#context.unexpected);
    return this.#isFound === false;
  }

  /** @throws LogError if the log cannot be read; the next call then tries again */
  async find(): Promise<boolean> {
    if (!this.#isPossible()) return false;

    this.#search ??= this.#hasState().then(
      (isFound) => {
        this.#isFound = isFound;
        this.#searched();
        return isFound;
      },
      (thrown: unknown) => {
        this.#search = undefined;
        throw thrown;
      },
    );
    return this.#search;
  }

  #isPossible(): boolean {
    const { core, embedded, logRef } = this.#context;
    const { voters } = core.status().configuration.membership;
    return embedded === undefined && isDefaultLog(logRef) && voters.length === 1;
  }

  async #hasState(): Promise<boolean> {
    const { fileSystem, log, options, remote, state } = this.#context;
    if (await fileSystem.exists(join(options.dataDirectory, STATE_MARK_FILE))) return true;

    // A directory of an older release has no mark, and neither has a restored one.
    let next: Offset = state.logStartOffset;
    const starts = [...remote.segments(), ...log.segments()].map(({ baseOffset }) => baseOffset);
    const isTrimmed = !starts.includes(next);
    const maxBytes = isTrimmed ? SEARCH_BYTES : SHORT_SEARCH_BYTES;

    for (let bytes = 0; bytes < maxBytes && next < state.highWatermark; ) {
      const answer = await this.#reader
        .readPinned(next, READ_BYTES)
        .catch((thrown: unknown) => this.#offsetAfterFailure(thrown, next, isTrimmed));
      if (typeof answer === "number") {
        next = answer;
        continue;
      }

      // No state can be rebuilt from compacted records.
      if (next < (answer.compactedTo ?? 0)) return false;
      if (answer.run.chunks.some(hasPiece)) return true;

      bytes += answer.run.byteLength;
      next = answer.nextOffset ?? state.highWatermark;
    }
    return false;
  }

  /** Returns where the search goes on, because records that cannot be read must still expire. */
  #offsetAfterFailure(thrown: unknown, offset: Offset, isTrimmed: boolean): Offset {
    if (!(thrown instanceof LogError)) throw thrown;
    const { log, remote, state } = this.#context;

    const isLost = remote.lost
      .list()
      .some(({ baseOffset, nextOffset }) => baseOffset <= offset && offset < nextOffset);
    if (isLost || thrown.code === "CORRUPT") {
      const after = [...remote.segments(), ...log.segments()].find(
        (one) => one.baseOffset > offset,
      );
      return after?.baseOffset ?? state.highWatermark;
    }

    // While the store is down, only retention keeps the disk from filling. A log that was trimmed
    // within a segment waits all the same, because a program has probably saved its state there.
    const localStart = log.segments()[0]?.baseOffset ?? offset;
    if (thrown.code === "UNAVAILABLE" && !isTrimmed && offset < localStart) return localStart;
    throw thrown;
  }
}

function hasPiece(frames: Uint8Array): boolean {
  return [...iterateFrames(frames)].some(
    (frame) => frame.header.type === "data" && stateHeadersIn(payloadOf(frame)).length > 0,
  );
}
