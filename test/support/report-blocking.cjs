// Loaded into a node, this reports when the node computes for a default election timeout without a
// break. Time in which the machine runs other processes does not count.
const LIMIT_MS = 500;

function now() {
  const { user, system } = process.cpuUsage();
  return { wallMs: performance.now(), cpuMs: (user + system) / 1000 };
}

let before = now();
setInterval(() => {
  const after = now();
  // The CPU time includes that of other threads, so it may exceed the time that has passed.
  const blockedMs = Math.min(after.wallMs - before.wallMs, after.cpuMs - before.cpuMs);
  if (blockedMs > LIMIT_MS) console.error(`blocked its event loop for ${Math.round(blockedMs)} ms`);
  before = after;
}, 50).unref();
