// An entry has an index, and a record has an offset. Wherever such a number stands without its
// word, it has a sign: #39 is an index, and @36 is an offset. The page also gives each a colour.

export function indexText(index: number): string {
  return `#${index}`;
}

export function offsetText(offset: number): string {
  return `@${offset}`;
}

/** Formats the indexes from `first` to `last`, both included, as `#39–#51`. */
export function indexRangeText(first: number, last: number): string {
  return first === last ? indexText(first) : `${indexText(first)}–${indexText(last)}`;
}

/** Formats the offsets from `first` to `last`, both included, as `@36–@48`. */
export function offsetRangeText(first: number, last: number): string {
  return first === last ? offsetText(first) : `${offsetText(first)}–${offsetText(last)}`;
}

interface NumberedPart {
  readonly part: string;
  readonly kind: "index" | "offset" | undefined;
}

/** Splits one of the page's own texts into its indexes, its offsets, and the words between them. */
export function numberedParts(text: string): readonly NumberedPart[] {
  return text.split(/([#@]\d+(?:–[#@]\d+)?)/).flatMap((part, at): NumberedPart[] => {
    if (at % 2 === 1) return [{ part, kind: part.startsWith("#") ? "index" : "offset" }];
    return part === "" ? [] : [{ part, kind: undefined }];
  });
}

/** Shortens the names of segments, which are mostly zeros. U+2060 keeps a name on one line. */
export function shortNames(text: string): string {
  return text.replaceAll(/\b0{6,}(?=\d{4})/g, "…\u2060");
}
