/** The `JobLog` and the `KeyedLog` of the benchmarks, for NATS. */
import { setTimeout as sleep } from "node:timers/promises";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";

const STREAM = "jobs";
const WORKERS = 4;

/** Connects to the leader of a stream or a consumer. Nodes are named n1, n2 and n3. */
function connectToLeader(addresses, { cluster }) {
  const servers =
    addresses.length === 1 ? addresses : addresses[Number(cluster.leader.slice(1)) - 1];
  return connect({ servers, ignoreClusterUpdates: true });
}

/** A stream with a replica on each node, in which each key is a subject. */
export async function natsJobLog(addresses, value) {
  const { streams, consumers } = await jetstreamManager(await connect({ servers: addresses }));
  const settings = { subjects: ["jobs.*"], storage: "file", allow_atomic: true };
  const stream = await streams.add({ name: STREAM, num_replicas: addresses.length, ...settings });
  const client = jetstream(await connectToLeader(addresses, stream));
  let appended = Promise.resolve();
  return {
    // Atomic batches that are under way together could overtake each other.
    append: (keys) => (appended = appended.then(() => publish(client, keys, value))),
    work: (handler, { places }) => work(addresses, consumers, handler, places),
    history: (key) => history(client, key),
  };
}

/** Each key is a subject, which an ordered consumer with a filter follows. */
export async function natsKeyedLog(addresses, value) {
  const { streams } = await jetstreamManager(await connect({ servers: addresses }));
  const settings = { subjects: ["keys.*"], num_replicas: 3, storage: "file" };
  const stream = await streams.add({ name: "keys", ...settings });
  const client = jetstream(await connectToLeader(addresses, stream), { timeout: 30_000 });
  const reader = jetstream(await connect({ servers: addresses }), { timeout: 30_000 });
  const ifNew = { expect: { lastSubjectSequence: 0 } };
  return {
    append: (key) => client.publish(`keys.${key}`, value),
    appendIfNew: (key) => client.publish(`keys.${key}`, value, ifNew),
    follow: async (key) => {
      const consumer = await reader.consumers.get("keys", { filter_subjects: [`keys.${key}`] });
      return (await consumer.consume())[Symbol.asyncIterator]();
    },
  };
}

function publish(client, keys, value) {
  const messages = keys.map((key) => [`jobs.${key}`, value]);
  return publishBatch(client, messages);
}

/** Each message is a pair of a subject and a value. */
export async function publishBatch(client, messages) {
  if (messages.length === 1) return client.publish(...messages[0]);
  const batch = await client.startBatch(...messages[0]);
  for (const message of messages.slice(1, -1)) batch.add(...message);
  return batch.commit(...messages.at(-1));
}

/**
 * The workers share a durable pull consumer with a replica on each node. By default, 1000 of its
 * messages may wait for their acknowledgement.
 */
async function work(addresses, consumers, handler, places) {
  const info = await consumers.add(STREAM, { durable_name: "bench", ack_policy: "explicit" });
  const startWorker = async () => {
    const client = jetstream(await connectToLeader(addresses, info));
    const consumer = await client.consumers.get(STREAM, "bench");
    const callback = (message) => {
      try {
        handler(message.seq - 1);
        message.ack();
      } catch {
        message.nak();
      }
    };
    return consumer.consume({ max_messages: places, callback });
  };
  const workers = await Promise.all(Array.from({ length: WORKERS }, startWorker));
  return async () => {
    while ((await consumers.info(STREAM, "bench")).num_ack_pending > 0) await sleep(1);
    for (const worker of workers) worker.stop();
  };
}

/** An ordered consumer with a filter reads until no message is pending. */
async function history(client, key) {
  const consumer = await client.consumers.get(STREAM, { filter_subjects: [`jobs.${key}`] });
  const offsets = [];
  for await (const { seq, info } of await consumer.consume()) {
    offsets.push(seq - 1);
    if (info.pending === 0) break;
  }
  return offsets;
}
