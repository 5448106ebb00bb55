// Loaded with `--require`, this plants a TypeError in a program without changing its files. The
// function that PLANTED_IN names gets it from its first call of `Math.max` or `Math.min`.
const CALLER = new RegExp(` at \\S*${process.env.PLANTED_IN ?? "Raft\\.step"} `);

function callerOf(called) {
  const { stackTraceLimit } = Error;
  const probe = {};
  Error.stackTraceLimit = 1;
  Error.captureStackTrace(probe, called);
  Error.stackTraceLimit = stackTraceLimit;
  return probe.stack;
}

for (const name of ["max", "min"]) {
  const original = Math[name];
  Math[name] = (...numbers) => {
    if (CALLER.test(callerOf(Math[name]))) throw new TypeError("planted");
    return original(...numbers);
  };
}
