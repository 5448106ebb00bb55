/**
 * V8 flags for a process that runs tests or simulations for some seconds. They save a quarter of
 * its CPU time. By default, V8 optimizes much code that does not run long enough to gain, and
 * collects garbage in ways that keep pauses short and the heap small.
 */
export const ENGINE_FLAGS: readonly string[] = [
  "--single-threaded",
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--initial-old-space-size=128",
  "--no-incremental-marking",
  "--no-allocation-site-pretenuring",
  // These are twenty and four times the defaults. Each version of Node has only one of the flags.
  process.version.startsWith("v20.")
    ? "--interrupt-budget=1500000"
    : "--invocation-count-for-turbofan=12000",
];
