import { connect } from "balsa";
import { repositoryPath } from "../../support/repository-path.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";

const RECORD_BYTES = 100;
const CREATED_AT_ONCE = 10;
/**
 * Calls wait this long, so that a slow restart or failover is measured and does not end the run.
 */
const TIMEOUT_MS = 180_000;

/** The logs that get appends: `logs` of them, from the number `first` on. */
export interface Spread {
  readonly first: number;
  readonly logs: number;
}

type Appenders = readonly (() => Promise<unknown>)[];

/** A cluster with many logs, numbered from 0. */
export interface LogsClient {
  readonly create: (log: number) => Promise<unknown>;
  /** Returns a function that appends one record, and waits for a new leader if necessary. */
  readonly appender: (log: number) => Promise<() => Promise<unknown>>;
  /** Replaces `appender` where no append may fail, if `appender` hides failures. */
  readonly strictAppender?: (log: number) => () => Promise<unknown>;
  /** The node that leads log 0: n1, n2 or n3. */
  readonly leader: () => Promise<string | null>;
}

/** Opens a client. Rejects while the cluster has no leader. */
type OpenLogsClient = (addresses: readonly string[], value: Uint8Array) => Promise<LogsClient>;

/** Log 0 is the default log. */
const openBalsa: OpenLogsClient = async (addresses, value) => {
  const client = await connect({ endpoints: [...addresses], retry: { maxElapsedMs: TIMEOUT_MS } });
  const nameOf = (log: number): string => (log === 0 ? "default" : `log-${log}`);
  return {
    create: async (log) => log > 0 && client.logs.create(nameOf(log), {}, { ifNotExists: true }),
    appender: async (log) => {
      const producer = client.log(nameOf(log)).producer();
      return () => producer.append({ value });
    },
    leader: async () => (await client.log(nameOf(0)).admin.status()).leader,
  };
};

async function openerOf(system: PeerTarget["client"]): Promise<OpenLogsClient> {
  if (system === "balsa") return openBalsa;
  const file = repositoryPath("scripts/bench/peers/clients/many-logs.mjs");
  return ((await import(file)) as Record<typeof system, OpenLogsClient>)[system];
}

export async function openLogsClient({ client, addresses }: PeerTarget): Promise<LogsClient> {
  const open = await openerOf(client);
  return whenReady(() => open(addresses, Buffer.alloc(RECORD_BYTES, "a")));
}

/** Creates several logs at a time, because each waits for an election. */
export async function createLogs(client: LogsClient, logs: number): Promise<void> {
  let next = 0;
  const keepCreating = async (): Promise<void> => {
    while (next < logs) {
      const log = next++;
      await whenReady(() => client.create(log));
    }
  };
  await Promise.all(Array.from({ length: CREATED_AT_ONCE }, keepCreating));
}

/** Returns an appender for each log, after each has found its leader. */
export async function appenders(client: LogsClient, { first, logs }: Spread): Promise<Appenders> {
  const all = await Promise.all(
    Array.from({ length: logs }, (_, at) => client.appender(first + at)),
  );
  await Promise.all(all.map((append) => append()));
  return all;
}

/** Like {@link appenders}, but the returned appenders report a failure instead of retrying. */
export async function strictAppenders(client: LogsClient, spread: Spread): Promise<Appenders> {
  const all = await appenders(client, spread);
  return all.map((append, at) => client.strictAppender?.(spread.first + at) ?? append);
}
