import type { SceneHistory } from "./history.ts";
import { transfersAt } from "./snapshots.ts";

/** The speed is chosen at least this often, so that a long frame does not leap over an election. */
const SLICE_MS = 4;
/** In this time the speed makes about two thirds of a change. */
const EASING_MS = 100;

/** Plays slowly while votes, entries or snapshots are in transit, and faster otherwise. */
export class AutoPace {
  readonly #history: SceneHistory;
  #speed = 0.1;

  constructor(history: SceneHistory) {
    this.#history = history;
  }

  /** Returns the scene's time after a frame that began at `nowMs`. */
  after(nowMs: number, frameMs: number): number {
    let timeMs = nowMs;
    for (let leftMs = frameMs; leftMs > 0; leftMs -= SLICE_MS) {
      const sliceMs = Math.min(leftMs, SLICE_MS);
      this.#speed += (this.#wantedAt(timeMs) - this.#speed) * (1 - Math.exp(-sliceMs / EASING_MS));
      timeMs += sliceMs * this.#speed;
    }
    return timeMs;
  }

  #wantedAt(timeMs: number): number {
    const near = this.#history.messagesBetween(timeMs - 2, timeMs + 30);
    if (near.some(({ type }) => type.startsWith("RequestVote"))) return 0.015;
    const isSending = (inMs: number): boolean =>
      transfersAt(this.#history, timeMs + inMs).some(({ arrives }) => arrives);
    if (isSending(0) || isSending(30)) return 0.04;
    return near.some(({ entries }) => entries !== undefined) ? 0.06 : 0.3;
  }
}
