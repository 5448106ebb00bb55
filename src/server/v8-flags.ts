import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";

/*
 * These flags are set in the running process, so they apply however it was started. That works
 * only for those that V8 reads at each collection. It reads `--max-semi-space-size` and
 * `--v8-pool-size` once, and may crash when its choice of threads changes (`--single-threaded-gc`).
 *
 * docs/decisions/0023-a-node-sets-flags-of-v8.md weighs the risk.
 *
 * No `MALLOC_*` variable is set: every node would need one, for a twentieth of its memory.
 */
const YOUNG_GENERATION = /semi.space/;
/** How far the heap may grow between full collections. Many logs double what is in use. */
const GROWTH_PERCENT = { fewLogs: 100, manyLogs: 25 };
const HEAP_GROWTH = /heap.growing/;
const MARKING = /incremental.marking/;
const V8_FLAGS: readonly (readonly [flag: string, unlessGiven: RegExp])[] = [
  // The young generation keeps the 1 or 2 MiB that it has at the start. V8 frees the buffers of
  // messages when it collects it, so a larger one holds many more of them.
  ["--semi-space-growth-factor=1", YOUNG_GENERATION],
  // V8 starts a full collection for every 64 MB of buffers. Marking the small heap at once costs
  // less than marking it in steps.
  ["--no-incremental-marking", MARKING],
  // Without this flag the heap may grow to four times what is in use.
  [`--heap-growing-percent=${GROWTH_PERCENT.fewLogs}`, HEAP_GROWTH],
  // Without this flag, V8 allocates the objects of appends in the old generation once a few have
  // survived a collection, and only a full collection frees them.
  ["--no-allocation-site-pretenuring", /site.pretenuring/],
];

/** Every node loads these modules of Node. */
const BUILT_IN_MODULES = [
  ...["crypto", "dns/promises", "http", "http2", "https", "perf_hooks", "stream/consumers"],
  ...["tls", "worker_threads", "zlib"],
];

/**
 * Tunes the garbage collector for a process that is a node and nothing else. Call it before the
 * node's modules are loaded. What the user has told Node.js about the same matter wins.
 */
export function setV8Flags(): void {
  // After a flag has changed, V8 refuses the compiled code that Node has for its own modules.
  for (const name of BUILT_IN_MODULES) process.getBuiltinModule(name);
  for (const [flag, unlessGiven] of V8_FLAGS) if (!isGiven(unlessGiven)) setFlag(flag);
}

const MANY_LOGS = 16;
const LARGE_YOUNG_BYTES = 8 << 20;
const CHECK_EVERY_MS = 1000;

/** Tunes V8's garbage collector to the number of logs, and to whether queues are at work. */
export function fitHeap(countLogs: () => number, runsJobs: () => boolean): void {
  const [fitsYoung, fitsOld] = [!isGiven(YOUNG_GENERATION), !isGiven(HEAP_GROWTH)];
  const fitsMarking = !isGiven(MARKING);
  const fit = (): void => {
    const hasManyLogs = countLogs() >= MANY_LOGS;
    // Turn on incremental marking, because many logs make the heap large. Marking it in one pause
    // would stop a node with a CPU limit for longer than an election timeout. The flag is never
    // turned off again, because V8 may be in the middle of marking.
    if (fitsMarking && hasManyLogs) setFlag("--incremental-marking");
    const percent = hasManyLogs ? GROWTH_PERCENT.manyLogs : GROWTH_PERCENT.fewLogs;
    if (fitsOld) setFlag(`--heap-growing-percent=${percent}`);
    if (fitsYoung) fitYoungGeneration(hasManyLogs || runsJobs());
  };
  fit();
  setInterval(fit, CHECK_EVERY_MS).unref();
}

/**
 * Lets the young generation grow while the node has many logs or runs jobs. In a small one, the
 * objects that live from one append or job assignment to the next would survive collections. That
 * makes collections slow, and fills the old generation with garbage.
 */
function fitYoungGeneration(isLarge: boolean): void {
  const wantedBytes = isLarge ? LARGE_YOUNG_BYTES : 0;
  const factor = Math.max(1, Math.round(wantedBytes / youngBytes()));
  setFlag(`--semi-space-growth-factor=${factor}`);
}

const OPTIMIZER = /\bopt\b|turbofan|jitless/;
/**
 * V8's paused optimizing compiler resumes after this time, even if some logs are still waiting for
 * their first leader.
 */
const MAX_UNOPTIMIZED_MS = 10_000;
let optimizeAgain: NodeJS.Timeout | undefined;

/**
 * Pauses V8's optimizing compiler while many logs start. Their startup code runs just often enough
 * to be optimized. That would take a tenth of the CPU time, although most of this code never
 * runs again.
 */
export function pauseOptimizer(isPaused: boolean): void {
  if (isGiven(OPTIMIZER)) return;
  clearTimeout(optimizeAgain);
  setFlag(isPaused ? "--no-turbofan" : "--turbofan");
  if (!isPaused) return;
  if (!isGiven(YOUNG_GENERATION)) fitYoungGeneration(true);
  optimizeAgain = setTimeout(() => pauseOptimizer(false), MAX_UNOPTIMIZED_MS).unref();
}

/** The flag that is in effect for each name. The optimizer is on until a node pauses it. */
const current = new Map([["turbofan", "--turbofan"]]);

function setFlag(flag: string): void {
  const name = flag.replaceAll(/^--(no-)?|=.*/g, "");
  if (current.get(name) === flag || process.env["BALSA_V8_DEFAULTS"]) return;
  current.set(name, flag);
  setFlagsFromString(flag);
}

function youngBytes(): number {
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space");
  return young === undefined ? Infinity : young.space_used_size + young.space_available_size;
}

function isGiven(flag: RegExp): boolean {
  return flag.test([...process.execArgv, process.env["NODE_OPTIONS"]].join(" "));
}
