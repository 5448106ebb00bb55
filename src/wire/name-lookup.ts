import { promises as dns, type LookupAddress } from "node:dns";
import { Semaphore } from "../common/semaphore.ts";

/** Node.js runs DNS lookups on at most half of its thread pool, and queues further lookups. */
const THREADS = Math.ceil((Number(process.env["UV_THREADPOOL_SIZE"]) || 4) / 2);
const running = new Semaphore(THREADS);

/**
 * Returns the IP addresses of a name. A lookup in Node's own queue cannot be cancelled, and keeps
 * the process from ending. So Node gets only as many lookups as it can run at once. The others wait
 * in this function, where `signal` can cancel them.
 */
export async function lookUp(host: string, signal: AbortSignal): Promise<LookupAddress[]> {
  await running.acquire(signal);
  try {
    return await dns.lookup(host, { all: true });
  } finally {
    running.release();
  }
}
