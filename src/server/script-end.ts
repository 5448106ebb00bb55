/** Calls `listener` once when the program has nothing left to do. The result cancels that. */
export function onScriptEnd(listener: () => void): () => void {
  process.once("beforeExit", listener);
  return () => void process.off("beforeExit", listener);
}
