import type { NodeView, SceneHistory } from "../history.ts";
import type { Lane, Layout } from "./layout.ts";

/** The horizontal position of each entry, which is the same in all lanes. */
export interface LogSpan {
  /** The first entry with a cell of its own. Older entries are squeezed together at the left. */
  readonly from: number;
  readonly cellWidth: number;
  readonly isMoving: boolean;
  x(index: number): number;
}

interface Moment {
  readonly history: SceneHistory;
  readonly nowMs: number;
  readonly isPlaying: boolean;
}

/** The part of the width that the squeezed older entries may take. */
const PRESSED_SHARE = 0.24;
/** When many entries arrive, they get thinner, so that about this much time fits. */
const SHOWN_MS = 1200;

/** Places the entries, and scrolls them smoothly when the newest one needs room. */
export class LogAxis {
  #from = 1;
  #cellWidth: number | undefined;

  place(layout: Layout, lanes: readonly Lane[], moment: Moment): LogSpan {
    const { logLeft, logRight } = layout;
    const width = logRight - logLeft;
    // Compacted segments lie before the first entry of the Raft log.
    const firstOf = ({ segments, firstIndex = 1 }: NodeView) =>
      Math.min(firstIndex, segments?.[0]?.firstIndex ?? firstIndex);
    const first = Math.min(...lanes.map(({ view }) => firstOf(view)));
    const last = Math.max(1, ...lanes.map(({ view }) => view.lastIndex ?? 0));
    const cellWidth = this.#glideWidth(layout, last, width, moment);
    const room = Math.floor(width / cellWidth);
    const isTooLong = last - first + 3 > room;
    const perEntry = cellWidth > 4 ? 4 : 2;
    const pressed = isTooLong ? Math.min(width * PRESSED_SHARE, (last - first) * perEntry) : 0;
    const shown = (width - pressed) / cellWidth;
    const wanted = isTooLong ? last + 3 - Math.floor(shown) : first;
    const isFar = Math.abs(wanted - this.#from) > room / 2;
    const isMoving = moment.isPlaying && !isFar && Math.abs(wanted - this.#from) > 0.01;
    this.#from = isMoving ? this.#from + (wanted - this.#from) * 0.18 : wanted;
    // The newest entry is always in sight.
    this.#from = Math.max(this.#from, last + 2 - shown);
    const from = Math.max(first, this.#from);
    const x = (index: number): number => {
      if (index >= from) return logLeft + pressed + (index - from) * cellWidth;
      return logLeft + (pressed * Math.max(0, index - first)) / Math.max(1, from - first);
    };
    return { from, cellWidth, isMoving, x };
  }

  #glideWidth(
    { cellWidth }: Layout,
    last: number,
    width: number,
    { history, nowMs, isPlaying }: Moment,
  ): number {
    const before = history.nodes.map((node) => history.at(node, nowMs - SHOWN_MS)?.lastIndex ?? 0);
    const arrived = last - Math.max(1, ...before);
    let fitting = cellWidth;
    while (fitting > 0.001 && arrived * 1.2 * fitting > width * (1 - PRESSED_SHARE)) fitting /= 2;
    const current = this.#cellWidth ?? fitting;
    const next = isPlaying ? current + (fitting - current) * 0.12 : fitting;
    this.#cellWidth = Math.abs(next - fitting) < 0.01 * fitting ? fitting : next;
    return this.#cellWidth;
  }
}
