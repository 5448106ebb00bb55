import type { Moment } from "../common/moments.ts";

/** Is called at each moment of a node. `disconnect` ends the node's connections to its clients. */
export type MomentHook = (moment: Moment, disconnect: () => void) => void;

/**
 * Only a module that Node.js has preloaded can set the hook, so no setting, file or call turns
 * failpoints on. The hook is global, because the bundled program has its own copy of this file.
 */
const HOOK = Symbol.for("balsa.momentHook");

export function setMomentHook(hook: MomentHook): void {
  Reflect.set(globalThis, HOOK, hook);
}

/** Returns the preloaded hook. A production node has none. */
export function momentHook(): MomentHook | undefined {
  return Reflect.get(globalThis, HOOK) as MomentHook | undefined;
}
