/** What programs do with etcd and NATS, as `scripts/bench/paths/path-client.ts` describes it. */
import { on } from "node:events";
import { natsJobLog, natsKeyedLog } from "./jobs.mjs";

const KEY = "key";

function addressOf(role, addresses, leaderAt) {
  return addresses[(leaderAt + (role === "leader" ? 0 : 1)) % addresses.length];
}

/** A put, a watch and a range of one key. */
export async function etcd(addresses, value) {
  const { Etcd3 } = await import("etcd3");
  const clients = addresses.map((hosts) => new Etcd3({ hosts }));
  const statuses = await Promise.all(clients.map(({ maintenance }) => maintenance.status()));
  const leaderAt = statuses.findIndex((one) => one.leader === one.header.member_id);
  if (leaderAt < 0) throw new Error("etcd has no leader yet");
  const connectTo = (role) => new Etcd3({ hosts: addressOf(role, addresses, leaderAt) });
  const key = Buffer.from(KEY);
  return {
    append: () => clients[leaderAt].kv.put({ key, value }),
    follow: async (role) => {
      const watcher = await connectTo(role).watch().key(KEY).create();
      const puts = on(watcher, "put");
      return () => puts.next();
    },
    getter: async (role) => {
      const { kv } = connectTo(role);
      return () => kv.range({ key });
    },
  };
}

/** A stream with three replicas. It has no linearizable read. */
export async function nats(addresses, value) {
  const { connect } = await import("@nats-io/transport-node");
  const { jetstream, jetstreamManager } = await import("@nats-io/jetstream");
  const { streams, consumers } = await jetstreamManager(await connect({ servers: addresses }));
  const stream = { name: "bench", subjects: [KEY, "in", "out"], num_replicas: 3, storage: "file" };
  const { cluster } = await streams.add(stream);
  // Nodes are named n1, n2 and n3.
  const leaderAt = Number(cluster.leader.slice(1)) - 1;
  const connectTo = async (role) => {
    const servers = addressOf(role, addresses, leaderAt);
    return jetstream(await connect({ servers, ignoreClusterUpdates: true }));
  };
  const client = await connectTo("leader");
  return {
    append: () => client.publish(KEY, value),
    follow: async (role) => {
      const reader = await connectTo(role);
      const { state } = await streams.info("bench");
      const ordered = await reader.consumers.get("bench", { opt_start_seq: state.last_seq + 1 });
      const messages = await ordered.consume();
      const iterator = messages[Symbol.asyncIterator]();
      return () => iterator.next();
    },
    processor: async (records) => {
      await Promise.all(Array.from({ length: records }, () => client.publish("in", value)));
      const durable = { durable_name: "bench", filter_subject: "in", ack_policy: "explicit" };
      await consumers.add("bench", durable);
      return () => processAll(client, records);
    },
    jobLog: () => natsJobLog(addresses, value),
    keyedLog: () => natsKeyedLog(addresses, value),
    numberedLog: async () => {
      const first = (await streams.info("bench")).state.last_seq + 1;
      const publish = (record) => client.publish(KEY, record.value);
      return {
        appendBatch: (records) => Promise.all(records.map(publish)),
        reader: async (role) => {
          const manager = await (await connectTo(role)).jetstreamManager();
          return async (number) => {
            const message = await manager.streams.getMessage("bench", { seq: first + number });
            return message?.string();
          };
        },
      };
    },
  };
}

/** The message id makes NATS drop a result that is written again. */
async function processAll(client, records) {
  const consumer = await client.consumers.get("bench", "bench");
  let left = records;
  for await (const message of await consumer.consume()) {
    await client.publish("out", message.data, { msgID: `${message.seq}` });
    message.ack();
    if (--left === 0) return;
  }
}
