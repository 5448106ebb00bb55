// A click often moves another button under the pointer: that of the next job, or Resume in place of
// Pause. So the page drops the second half of every double click, before any button gets it.

/** The usual limits of operating systems. */
const WITHIN_MS = 500;
const WITHIN_PX = 8;

/** The fields of a click event. `detail` counts the clicks in a row, and is 0 for a key. */
export interface Click {
  readonly detail: number;
  readonly timeStamp: number;
  readonly clientX: number;
  readonly clientY: number;
}

/** Tells the clicks that begin something from those that only repeat the one before. */
export class DoubleClicks {
  #first: Click | undefined;

  isRepeat(click: Click): boolean {
    if (click.detail === 0) return false;

    // The system's count honours a user's longer interval, but not every touch screen has one.
    const first = this.#first;
    const isRepeat =
      first !== undefined &&
      Math.hypot(click.clientX - first.clientX, click.clientY - first.clientY) <= WITHIN_PX &&
      click.timeStamp - first.timeStamp < WITHIN_MS;
    if (isRepeat || click.detail === 2) return true;

    this.#first = click;
    return false;
  }
}
