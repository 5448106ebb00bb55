/**
 * The error for a broken invariant, which is a bug in this program. The node exits with code 10.
 */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/** Throws {@link AssertionError} when `condition` is false. Assertions run in production, too. */
export function assert(condition: boolean, sentence: string): asserts condition {
  if (!condition) throw new AssertionError(sentence);
}

/** Throws the error of a broken invariant, for rules whose `sentence` is costly to build. */
export function failInvariant(sentence: string): never {
  throw new AssertionError(sentence);
}

/** Ends a switch over a closed union. The build fails when a variant is not handled. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}
