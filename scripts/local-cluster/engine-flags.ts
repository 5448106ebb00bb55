/**
 * V8 flags for a process that runs tests or simulations for some seconds. It then needs a fifth
 * less processor time: by default, much goes into optimizing code that never earns it back.
 */
export const ENGINE_FLAGS: readonly string[] = [
  "--single-threaded",
  "--max-semi-space-size=32",
  // Twenty times the default. Later versions of Node lack this flag.
  ...(process.version.startsWith("v20.") ? ["--interrupt-budget=1500000"] : []),
];
