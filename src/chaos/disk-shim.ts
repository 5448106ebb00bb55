import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { type DiskFault, type DiskSwitch, SWITCH_VARIABLE } from "./disk-switch.ts";

/**
 * Injects disk faults into a node. The chaos driver loads this module with `node --import` before
 * all others. It wraps functions of `node:fs` and injects the fault that the node's switch file
 * names. Production code does not import it.
 */

const READ_EVERY_MS = 10;

type Done = (error: NodeJS.ErrnoException | null, ...results: unknown[]) => void;

const { readFileSync } = fs;
let fault: DiskFault | undefined;
let number = 0;
/** The number of the last one-time fault that has happened. */
let happened = 0;
/** The operations that wait until the `hang` fault ends. */
const held: (() => void)[] = [];

function update(path: string): void {
  const read = readSwitch(path);
  fault = read?.fault;
  number = read?.number ?? 0;
  if (fault?.kind === "hang") return;
  for (const go of held.splice(0)) go();
}

function readSwitch(path: string): DiskSwitch | undefined {
  try {
    return JSON.parse(readFileSync(path, "utf8")) as DiskSwitch;
  } catch {
    // Without the file there is no fault.
    return undefined;
  }
}

function happensNow(kind: DiskFault["kind"]): boolean {
  if (fault?.kind !== kind || happened === number) return false;
  happened = number;
  return true;
}

function systemError(code: string, syscall: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: injected, ${syscall}`), { code, syscall });
}

/** Replaces a function of `node:fs`. `promisify` needs the properties of the original. */
function wrap<Name extends keyof typeof fs>(
  name: Name,
  around: (original: (...args: unknown[]) => unknown, args: unknown[]) => unknown,
): void {
  const original = fs[name] as (...args: unknown[]) => unknown;
  const wrapper = (...args: unknown[]): unknown => around(original, args);
  Object.defineProperties(wrapper, Object.getOwnPropertyDescriptors(original));
  Object.assign(fs, { [name]: wrapper });
}

/** Injects the current fault into a sync, or into a write that is durable when it returns. */
function aroundSync(original: (...args: unknown[]) => unknown, args: unknown[]): unknown {
  const done = args.at(-1) as Done;
  if (happensNow("sync-error")) return setImmediate(done, systemError("EIO", "fdatasync"));
  const go = () => original(...args);
  if (fault?.kind === "hang") return held.push(go);
  return fault?.kind === "slow-sync" ? setTimeout(go, fault.byMs) : go();
}

/** Returns the first half of the chunks during a `short-write` fault, and otherwise all of them. */
function shortened(chunks: readonly Uint8Array[]): readonly Uint8Array[] {
  const [first] = chunks;
  if (fault?.kind !== "short-write" || first === undefined) return chunks;
  if (chunks.length > 1) return chunks.slice(0, chunks.length >> 1);
  return first.length < 2 ? chunks : [first.subarray(0, first.length >> 1)];
}

function install(path: string): void {
  update(path);
  setInterval(update, READ_EVERY_MS, path).unref();
  wrap("fdatasync", aroundSync);
  wrap("fsync", aroundSync);
  wrap("writev", (original, [fd, chunks, ...rest]) => {
    const done = rest.at(-1) as Done;
    if (happensNow("no-space")) return setImmediate(done, systemError("ENOSPC", "writev"));
    return aroundSync(original, [fd, shortened(chunks as Uint8Array[]), ...rest]);
  });
  const { statfs } = fs.promises;
  fs.promises.statfs = (async (...args: Parameters<typeof statfs>) => {
    const stats = await statfs(...args);
    return fault?.kind === "low-space" ? Object.assign(stats, { bavail: 0, bfree: 0 }) : stats;
  }) as typeof statfs;
  syncBuiltinESMExports();
}

const path = process.env[SWITCH_VARIABLE];
if (path !== undefined) install(path);
