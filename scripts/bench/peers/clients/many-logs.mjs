/** What `scripts/bench/many-logs/logs-client.ts` describes, for the other systems. */
import { setTimeout as sleep } from "node:timers/promises";

/** A log is a stream with three replicas. */
export async function nats(addresses, value) {
  const { connect } = await import("@nats-io/transport-node");
  const { jetstream, jetstreamManager } = await import("@nats-io/jetstream");
  const any = await connect({ servers: addresses, reconnectTimeWait: 10, reconnectJitter: 0 });
  const { streams } = await jetstreamManager(any);
  const client = jetstream(any);
  const append = async (log) => {
    for (;;) {
      try {
        return await client.publish(`log-${log}`, value, { timeout: 2000 });
      } catch {
        // Its client does not wait for a new leader by itself.
        await sleep(20);
      }
    }
  };
  return {
    create: (log) => streams.add({ name: `log-${log}`, subjects: [`log-${log}`], num_replicas: 3 }),
    appender: async (log) => () => append(log),
    strictAppender: (log) => () => client.publish(`log-${log}`, value, { timeout: 30_000 }),
    leader: async () => (await streams.info("log-0")).cluster.leader,
  };
}
