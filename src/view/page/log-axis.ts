import type { NodeView, SceneHistory } from "../history.ts";
import { replacedIndexOf } from "../snapshots.ts";
import { type Lane, type Layout, showsStreams } from "./layout.ts";

/** The horizontal position of each entry, which is the same in all lanes. */
export interface LogSpan {
  /**
   * The entries before this index are drawn in the area at the left that is reserved for snapshots.
   */
  readonly first: number;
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
  /** How long a deleted segment stays visible before the remaining entries slide into its place. */
  readonly lingerMs: number;
}

/** The part of the width that the squeezed older entries may take. */
const PRESSED_SHARE = 0.24;
/** When many entries arrive, they get thinner, so that about this much time fits. */
const SHOWN_MS = 1200;
/** Entries get this much wider from index 100 on, so that their numbers need not shrink. */
const DIGIT_PX = 9;

/** Places the entries, and scrolls them smoothly when the newest one needs room. */
export class LogAxis {
  #first = 1;
  #from = 1;
  #cellWidth: number | undefined;

  place(layout: Layout, lanes: readonly Lane[], moment: Moment): LogSpan {
    const hasSnapshot = lanes.some(({ view }) => replacedIndexOf(view) > 0);
    const snapshotWidth = hasSnapshot ? layout.snapshotWidth : 0;
    const logLeft = layout.logLeft + snapshotWidth;
    const width = layout.logRight - logLeft;

    const first = this.#glideFirst(lanes, moment);
    const last = Math.max(1, ...lanes.map(({ view }) => view.lastIndex ?? 0));
    // If disk syncs are shown, the entries keep their full width, so that the user can count the
    // entries that each sync covers. Beside a polygon, the few that fit must keep their numbers.
    const cellWidth =
      layout.isPolygon || lanes.some(({ view }) => showsStreams(view))
        ? layout.cellWidth
        : this.#glideWidth(layout, last, width, moment);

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
      if (index < first) return layout.logLeft + snapshotWidth * shareOf(index, first, lanes);
      if (index >= from) return logLeft + pressed + (index - from) * cellWidth;
      return logLeft + (pressed * Math.max(0, index - first)) / Math.max(1, from - first);
    };
    return { first, from, cellWidth, isMoving, x };
  }

  #glideFirst(lanes: readonly Lane[], { history, nowMs, lingerMs, isPlaying }: Moment): number {
    const firsts = lanes.map(({ node, view }) => {
      const before = history.at(node, nowMs - lingerMs);
      return Math.min(
        firstPlaceOf(view),
        firstPlaceOf(before?.firstIndex === undefined ? view : before),
      );
    });
    const wanted = Math.max(1, ...firsts);
    const isGliding = isPlaying && wanted - this.#first > 0.05;
    this.#first = isGliding ? this.#first + (wanted - this.#first) * 0.25 : wanted;
    return this.#first;
  }

  #glideWidth(
    { cellWidth, isSmall }: Layout,
    last: number,
    width: number,
    { history, nowMs, isPlaying }: Moment,
  ): number {
    const before = history.nodes.map((node) => history.at(node, nowMs - SHOWN_MS)?.lastIndex ?? 0);
    const arrived = last - Math.max(1, ...before);
    let fitting = cellWidth + (last > 99 && !isSmall ? DIGIT_PX : 0);
    while (fitting > 0.001 && arrived * 1.2 * fitting > width * (1 - PRESSED_SHARE)) fitting /= 2;
    const current = this.#cellWidth ?? fitting;
    const next = isPlaying ? current + (fitting - current) * 0.12 : fitting;
    this.#cellWidth = Math.abs(next - fitting) < 0.01 * fitting ? fitting : next;
    return this.#cellWidth;
  }
}

/**
 * Returns the first index to draw for a node. Segments in remote storage are drawn too, although
 * they lie before the first entry of the Raft log.
 */
export function firstPlaceOf({ segments = [], firstIndex = 1 }: NodeView): number {
  const remote = segments.find(({ state }) => state === "remote");
  return Math.min(firstIndex, remote?.firstIndex ?? firstIndex);
}

/**
 * Returns the horizontal position, from 0 to 1, of an index in the narrow area at the left that
 * stands for all entries before `first`. The scale is not linear. The first and last indexes of the
 * nodes' logs are spaced evenly, so that the log of a node that is far behind stays visible.
 */
function shareOf(index: number, first: number, lanes: readonly Lane[]): number {
  const ends = lanes.flatMap(({ view }) => [view.firstIndex ?? 1, (view.lastIndex ?? 0) + 1]);
  const marks = [...new Set([1, ...ends])].filter((end) => end >= 1 && end < first);
  marks.sort((a, b) => a - b);
  const at = marks.findLastIndex((mark) => mark <= index);
  const [left, right = first] = [marks[at], marks[at + 1]];
  return left === undefined ? 0 : (at + (index - left) / (right - left)) / marks.length;
}
