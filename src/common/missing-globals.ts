// Jest and the `vm` pools of Vitest load the library in a `vm` context that lacks some of Node's
// globals. This file defines those that are needed, and replaces none. Each entry point of the
// library imports it first.
// oxlint-disable-next-line eslint/no-restricted-imports -- This file starts no timer.
import { clearImmediate, setImmediate } from "node:timers";
import { TextDecoder, TextEncoder } from "node:util";

// Jest's jsdom lacks these. Imports cannot replace them, because dependencies use them too.
const NEEDED = { clearImmediate, setImmediate, TextDecoder, TextEncoder };
for (const [name, value] of Object.entries(NEEDED)) {
  if (Reflect.get(globalThis, name) === undefined) Reflect.set(globalThis, name, value);
}
