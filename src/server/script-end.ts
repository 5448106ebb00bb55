/** All folders share one listener of the process, because Node.js warns of more than ten. */
const listeners = new Set<() => void>();

/** Calls `listener` once when the program has nothing left to do. The result cancels that. */
export function onScriptEnd(listener: () => void): () => void {
  if (listeners.size === 0) process.once("beforeExit", callListeners);
  listeners.add(listener);

  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) process.off("beforeExit", callListeners);
  };
}

function callListeners(): void {
  const waiting = [...listeners];
  listeners.clear();
  for (const listener of waiting) listener();
}
