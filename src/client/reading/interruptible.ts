/**
 * Opens a generator whose `return` and `throw` take effect at once. A plain generator queues them
 * behind a pending `next`, which on a quiet log never ends.
 * @param open must end without an error when `ended` aborts
 */
export function interruptible<T>(
  open: (ended: AbortSignal) => AsyncGenerator<T, void, void>,
): AsyncGenerator<T, void, void> {
  const ending = new AbortController();
  const generator = open(ending.signal);
  const plainReturn = generator.return.bind(generator);
  const plainThrow = generator.throw.bind(generator);

  generator.return = (value) => {
    ending.abort();
    return plainReturn(value);
  };

  generator.throw = async (thrown: unknown) => {
    ending.abort();
    await plainThrow(thrown);
    // The generator has taken the error for a result of the abort.
    throw thrown;
  };

  return generator;
}
