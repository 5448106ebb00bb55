import { setFlagsFromString } from "node:v8";

/*
 * These flags are set in the running process, so they apply however it was started. That works
 * only for those that V8 reads at each collection. It reads `--max-semi-space-size` and
 * `--v8-pool-size` once, and may crash when its choice of threads changes (`--single-threaded-gc`).
 *
 * No `MALLOC_*` variable is set: every node would need one, for a twentieth of its memory.
 */
const V8_FLAGS: readonly (readonly [flag: string, unlessGiven: RegExp])[] = [
  // The young generation keeps the 1 or 2 MiB that it has at the start. V8 frees the buffers of
  // messages when it collects it, so a larger one holds many more of them.
  ["--semi-space-growth-factor=1", /semi.space/],
  // V8 starts a full collection for every 64 MB of buffers. Marking the small heap at once costs
  // less than marking it in steps.
  ["--no-incremental-marking", /incremental.marking/],
  // Without this flag the heap may grow to four times what is in use.
  ["--heap-growing-percent=100", /heap.growing/],
  // Without this flag, V8 allocates the objects of appends in the old generation once a few have
  // survived a collection, and only a full collection frees them.
  ["--no-allocation-site-pretenuring", /site.pretenuring/],
];

/**
 * Tunes the garbage collector for a process that is a node and nothing else. Call it before the
 * node's modules are loaded. What the user has told Node.js about the same matter wins.
 */
export function setV8Flags(): void {
  const given = [...process.execArgv, process.env["NODE_OPTIONS"]].join(" ");
  for (const [flag, unlessGiven] of V8_FLAGS)
    if (!unlessGiven.test(given)) setFlagsFromString(flag);
}
