// This replaces the one function of Node's events that the client uses. Browsers have no such
// limit.
export function setMaxListeners(): void {}

export function getMaxListeners(): number {
  return 0;
}
