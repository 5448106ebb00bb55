/** The clients that `scripts/bench/features/peer-programs.ts` describes. */
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { publishBatch } from "./jobs.mjs";

export { natsJobLog } from "./jobs.mjs";

/** A stream on one node. Its appends are atomic batches, so that NATS syncs once for each. */
export async function natsStream(servers) {
  const connection = await connect({ servers });
  const { streams } = await jetstreamManager(connection);
  await streams.add({ name: "bench", subjects: ["bench"], storage: "file", allow_atomic: true });
  const client = jetstream(connection, { timeout: 30_000 });
  let appended = 0;

  return {
    append: async (records) => {
      const messages = records.map(({ value }) => ["bench", value]);
      const { seq } = await publishBatch(client, messages);
      appended += records.length;
      if (seq !== appended) throw new Error(`NATS has ${seq} messages instead of ${appended}`);
    },
    read: async (print) => {
      const consumer = await client.consumers.get("bench");
      const lines = [];
      for await (const message of await consumer.consume({ max_messages: 2000 })) {
        if (lines.push(message.string()) === 1000) print(lines.splice(0));
        if (message.seq === appended) break;
      }
      print(lines);
    },
  };
}

export async function etcdMap(hosts) {
  const { Etcd3 } = await import("etcd3");
  const { kv } = new Etcd3({ hosts });
  await kv.range({ key: Buffer.from("key") });

  const putOf = ({ key, value }) => ({
    request_put: { key: Buffer.from(key), value: Buffer.from(value) },
  });
  return {
    put: (records) => kv.txn({ success: records.map(putOf) }),
    get: async (key) => (await kv.range({ key: Buffer.from(key) })).kvs[0].value.toString(),
  };
}
