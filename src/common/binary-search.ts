/**
 * Counts, by binary search, the positions below `length` for which `holds` is true. `holds` must be
 * true up to some position, and false from there on.
 */
export function partitionPoint(length: number, holds: (position: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
