import type { Offset } from "../../../common/brand.ts";
import { payloadOf } from "../../../common/frame.ts";
import { isDefaultLog } from "../../../common/log-id.ts";
import { join, STATE_MARK_FILE } from "../../../storage/disk/layout.ts";
import { iterateFrames } from "../../../wire/records/frame-records.ts";
import { stateHeadersIn } from "../../../wire/records/state-pieces.ts";
import type { ReadApi } from "../reads/read-api.ts";
import type { ReplicaContext } from "../replica-context.ts";

const READ_BYTES = 512 << 10;

/**
 * A program trims its log to the offset that it has saved, so the saved state is near the start.
 * The search ends after this many bytes, because every start of an ordinary log repeats it.
 */
const SEARCH_BYTES = 64 << 20;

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

  constructor(context: ReplicaContext, reader: ReadApi, searched: () => void) {
    this.#context = context;
    this.#reader = reader;
    this.#searched = searched;
  }

  get isFound(): boolean {
    return this.#isFound === true;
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
    const { fileSystem, options, state } = this.#context;
    if (await fileSystem.exists(join(options.dataDirectory, STATE_MARK_FILE))) return true;

    // A directory of an older release has no mark, and neither has a restored one.
    let next: Offset = state.logStartOffset;
    for (let bytes = 0; bytes < SEARCH_BYTES && next < state.highWatermark; ) {
      const answer = await this.#reader.readPinned(next, READ_BYTES);
      // No state can be rebuilt from compacted records.
      if (next < (answer.compactedTo ?? 0)) return false;
      if (answer.run.chunks.some(hasPiece)) return true;

      bytes += answer.run.byteLength;
      next = answer.nextOffset ?? state.highWatermark;
    }
    return false;
  }
}

function hasPiece(frames: Uint8Array): boolean {
  return [...iterateFrames(frames)].some(
    (frame) => frame.header.type === "data" && stateHeadersIn(payloadOf(frame)).length > 0,
  );
}
