/**
 * Runs a callback of the program in a copy of the current asynchronous context. After a direct
 * call, later callbacks would inherit what this one stores with `AsyncLocalStorage.enterWith`.
 */
export function inOwnContext<T>(callback: () => T | Promise<T>): Promise<T> {
  return Promise.resolve().then(callback);
}
