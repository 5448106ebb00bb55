import type { Lane, Layout, Way } from "./layout.ts";
import type { LogSpan } from "./log-axis.ts";
import type { Pen } from "./pen.ts";
import type { Area } from "./selection.ts";

/** The title of a lane takes up to two lines, and ends this far below the top of the lane. */
const HEAD_PX = 30;
/** The outline of a segment reaches this far beyond its entries. */
const OUTLINE_PX = 5;
/** A shape keeps this distance from everything else. */
const MARGIN_PX = 2;
/** The search tries this many places on a way. */
const STEPS = 80;
/** If they are all taken, it tries them again this much further to the side. */
const ASIDE_PX = 6;

/** Finds places for what is in flight while time stands still, so that it covers nothing. */
export class FreePlaces {
  readonly #pen: Pen;
  readonly #taken: Area[];

  /** Create it when all else is drawn. `spots` are the areas of what the user can point at. */
  constructor(
    pen: Pen,
    layout: Layout,
    axis: LogSpan,
    lanes: readonly Lane[],
    spots: readonly Area[],
  ) {
    const { logLeft: x, cellHeight, isSmall } = layout;
    const width = pen.width - x;
    const rows = lanes.flatMap(({ top, cellY, view: { lastIndex = 0 } }) => {
      // A message at the end of a log could be taken for an entry, but a phone needs that room.
      const logWidth = isSmall ? axis.x(lastIndex + 1) + OUTLINE_PX - x : width;
      return [
        { x, y: top, width, height: isSmall ? cellY - OUTLINE_PX - top : HEAD_PX },
        { x, y: cellY - OUTLINE_PX, width: logWidth, height: cellHeight + 2 * OUTLINE_PX },
      ];
    });

    this.#pen = pen;
    this.#taken = [...rows, ...pen.signs, ...spots];
  }

  /**
   * Takes the free place on `way` that is nearest to `share`, or else one beside the way. `shape`
   * is measured from that place. Returns undefined if the stage is full.
   */
  take(shape: Area, way: Way, share: number): ReturnType<Way> | undefined {
    const shares = Array.from({ length: STEPS + 1 }, (_, at) => at / STEPS);
    shares.sort((a, b) => Math.abs(a - share) - Math.abs(b - share));
    const places = [share, ...shares].map(way);

    for (let aside = 0; aside < this.#pen.width; aside += ASIDE_PX) {
      for (const [wayX, y] of places) {
        for (const x of [wayX + aside, wayX - aside]) {
          const area = { ...shape, x: x + shape.x, y: y + shape.y };
          if (!this.#isFree(area)) continue;
          this.#taken.push(area);
          return [x, y];
        }
      }
    }
    return undefined;
  }

  #isFree({ x, y, width, height }: Area): boolean {
    const [right, bottom] = [x + width + MARGIN_PX, y + height + MARGIN_PX];
    const isTouched = (other: Area): boolean =>
      other.x < right &&
      other.y < bottom &&
      x - MARGIN_PX < other.x + other.width &&
      y - MARGIN_PX < other.y + other.height;
    return x >= 0 && right <= this.#pen.width && !this.#taken.some(isTouched);
  }
}
