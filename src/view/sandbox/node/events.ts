// What the client uses of Node's events, for the browser, which has no limit for listeners.
export function setMaxListeners(): void {}
