/**
 * Nesting is limited because a million open brackets cost `JSON.parse` half a second and 100 MB.
 */
export const MAX_JSON_DEPTH = 1000;

/** A member of a JSON object. */
export interface Member {
  readonly name: string;
  /** The value as it is written. */
  readonly source: string;
}

/**
 * Yields the members of `object`, which must be valid JSON. `JSON.parse` alone would round large
 * numbers, and drop the first of two members with the same name.
 */
export function* membersOf(object: string): Generator<Member> {
  for (let at = object.indexOf('"'); at !== -1; at = object.indexOf('"', at)) {
    const nameEnd = afterString(object, at);
    const name = JSON.parse(object.slice(at, nameEnd)) as string;
    const start = object.indexOf(":", nameEnd) + 1;
    at = afterValue(object, start);
    yield { name, source: object.slice(start, at).trim() };
  }
}

/** Whether objects and lists are nested more than `maxDepth` deep. `text` may be invalid JSON. */
export function isDeeperThan(maxDepth: number, text: string): boolean {
  if (text.length <= maxDepth) return false;
  let depth = 0;
  for (let at = 0; at < text.length && depth <= maxDepth; at = afterToken(text, at)) {
    depth += depthChange(text[at]);
  }
  return depth > maxDepth;
}

function depthChange(mark: string | undefined): number {
  if (mark === "{" || mark === "[") return 1;
  return mark === "}" || mark === "]" ? -1 : 0;
}

/** The position after the string or other character at `at`. */
function afterToken(text: string, at: number): number {
  return text[at] === '"' ? afterString(text, at) : at + 1;
}

/** The position after the string whose quotation mark is at `start`. */
function afterString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at + 1;
}

/** The position of the comma or brace that ends the value at `start`. */
function afterValue(text: string, start: number): number {
  let depth = 0;
  let at = start;
  while (at < text.length) {
    const mark = text[at];
    if (depth === 0 && (mark === "," || mark === "}")) break;
    depth += depthChange(mark);
    at = afterToken(text, at);
  }
  return at;
}
