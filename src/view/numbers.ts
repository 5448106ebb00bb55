// An entry has an index, and a record has an offset. Where the page shows such a number without the
// word "index" or "offset", a prefix tells them apart: #39 is an index, @36 an offset.

export function indexText(index: number): string {
  return `#${index}`;
}

export function offsetText(offset: number): string {
  return `@${offset}`;
}

export function termText(term: number): string {
  return `T${term}`;
}

/** Formats the indexes from `first` to `last`, both included, as `#39–#51`. */
export function indexRangeText(first: number, last: number): string {
  return first === last ? indexText(first) : `${indexText(first)}–${indexText(last)}`;
}

/** Formats the offsets from `first` to `last`, both included, as `@36–@48`. */
export function offsetRangeText(first: number, last: number): string {
  return first === last ? offsetText(first) : `${offsetText(first)}–${offsetText(last)}`;
}

/** Shortens the names of segments, which are mostly zeros. U+2060 keeps a name on one line. */
export function shortNames(text: string): string {
  return text.replaceAll(/\b0{6,}(?=\d{4})/g, "…\u2060");
}
