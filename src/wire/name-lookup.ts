import { promises as dns, type LookupAddress } from "node:dns";
import { isTestContainer } from "../common/address.ts";
import { within } from "../common/scope.ts";
import { Semaphore } from "../common/semaphore.ts";

/** A way to ask the operating system for the addresses of a name. */
export interface NameService {
  /** Limits the lookups to as many as can run at once. */
  readonly slots: Semaphore;
  lookUp(host: string): Promise<LookupAddress[]>;
}

/** Node.js runs DNS lookups on at most half of its thread pool, and queues further lookups. */
export const OWN_THREADS: NameService = {
  slots: new Semaphore(Math.ceil((Number(process.env["UV_THREADPOOL_SIZE"]) || 4) / 2)),
  lookUp: (host) => dns.lookup(host, { all: true }),
};

let service = OWN_THREADS;
const running = new Map<string, Promise<LookupAddress[]>>();

export function useNameService(chosen: NameService): void {
  service = chosen;
}

/**
 * Returns the IP addresses of a name. A lookup in Node's own queue cannot be cancelled, and keeps
 * the process from ending. So Node gets only as many lookups as it can run at once. The others wait
 * in this function, where `signal` can cancel them. Callers share a running lookup, so that a name
 * that hangs takes only one slot.
 */
export async function lookUp(host: string, signal: AbortSignal): Promise<LookupAddress[]> {
  const used = service;
  let lookup = running.get(host);
  if (lookup === undefined) {
    await used.slots.acquire(signal);
    // Another caller may have begun the same lookup meanwhile.
    lookup = running.get(host);
    if (lookup !== undefined) used.slots.release();
  }

  if (lookup === undefined) {
    lookup = used.lookUp(host);
    // Not every host knows the names below localhost.
    if (isTestContainer(host)) lookup = lookup.catch(() => [{ address: "127.0.0.1", family: 4 }]);
    running.set(host, lookup);

    const end = (): void => {
      running.delete(host);
      used.slots.release();
    };
    void lookup.then(end, end);
  }

  return within(signal, lookup);
}
