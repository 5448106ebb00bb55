import { createServer, type Server } from "node:net";

/**
 * These ports lie below the range from which the kernel chooses. Every process reserves its own
 * slice of them. Otherwise two processes that start clusters at the same time could choose the same
 * port, because it looks free to both until one of them uses it.
 */
const FIRST_PORT = 20_000;
const SLICES = 120;
const SLICE_PORTS = 100;

/** The first port of this process's slice. */
let slice: Promise<number> | undefined;
let given = 0;

/**
 * Returns `count` different loopback ports on which nothing listens. `count` may be at most 99. A
 * port is reused as late as possible, because it may belong to a node that is temporarily down.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  const start = await (slice ??= takeSlice());
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = start + 1 + (given++ % (SLICE_PORTS - 1));
    if (await isFree(port)) ports.add(port);
  }
  return [...ports];
}

/** Reserves a slice by listening on its first port until the process ends. */
async function takeSlice(): Promise<number> {
  for (let tried = 0; tried < SLICES; tried++) {
    const start = FIRST_PORT + ((process.pid + tried) % SLICES) * SLICE_PORTS;
    const server = await listen(start);
    if (server === undefined) continue;
    server.unref();
    return start;
  }
  throw new Error(`no free ports from ${FIRST_PORT} to ${FIRST_PORT + SLICES * SLICE_PORTS - 1}`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  return new Promise((resolve) => {
    if (server === undefined) resolve(false);
    else server.close(() => resolve(true));
  });
}

/** Listens on the port. Resolves with undefined if the port is taken. */
function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(undefined));
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}
