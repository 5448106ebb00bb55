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
  // This is four times the default.
  "--invocation-count-for-turbofan=12000",
];
