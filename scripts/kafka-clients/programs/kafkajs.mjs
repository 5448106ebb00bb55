// Drives kafkajs. README.md describes the arguments.
import { once } from "node:events";
import { createInterface } from "node:readline";
import kafkajs from "kafkajs";

const { CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = kafkajs;
const [brokers, verb, ...words] = process.argv.slice(2);
const kafka = new Kafka({
  brokers: brokers.split(","),
  logLevel: logLevel.WARN,
  logCreator: () => (entry) => console.error(JSON.stringify(entry.log)),
});

async function produce(topic, mode) {
  const producer = kafka.producer({
    idempotent: mode === "idempotent" || mode === "transaction",
    ...(mode === "transaction" && { transactionalId: "probe" }),
  });
  await producer.connect();
  const sender = mode === "transaction" ? await producer.transaction() : producer;
  const compression = mode === "gzip" ? CompressionTypes.GZIP : CompressionTypes.None;
  const where = mode === "partition" ? { partition: 1 } : {};
  // kafkajs forms no batches, so the lines that arrive during one call go into the next.
  const waiting = [];
  let sending = Promise.resolve();
  const send = async () => {
    const values = waiting.splice(0);
    if (values.length === 0) return;
    const messages = values.map((value) => ({ value, ...where }));
    try {
      const [place] = await sender.send({ topic, messages, compression });
      if (place === undefined) throw new Error("kafkajs has sent nothing, and reports no error");
      for (const [at, value] of values.entries()) {
        console.log(`ack ${Number(place.baseOffset) + at} ${value}`);
      }
    } catch (error) {
      console.log(`error ${error.message}`);
    }
  };
  for await (const line of createInterface({ input: process.stdin })) {
    waiting.push(line);
    sending = sending.then(send);
  }
  await sending;
  await producer.disconnect();
}

async function consume(groupId, mode, ...topics) {
  const session = mode === "impatient" ? { sessionTimeout: 6000, heartbeatInterval: 1000 } : {};
  const consumer = kafka.consumer({ groupId, ...session });
  const ended = once(process.stdin.resume(), "end");
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) console.log(`error ${payload.error.message}`);
  });
  await consumer.connect();
  await consumer.subscribe({ topics, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ topic, message }) =>
      console.log(`record ${topic} ${message.offset} ${String(message.value)}`),
  });
  await ended;
  await consumer.disconnect();
}

async function admin(topic, groupId, time) {
  const client = kafka.admin();
  await client.connect();
  const create = async (name, numPartitions) => {
    const isNew = await client.createTopics({ topics: [{ topic: name, numPartitions }] });
    return isNew ? "done" : "error the topic exists";
  };
  const offsetAt = async (ms) => (await client.fetchTopicOffsetsByTimestamp(topic, ms))[0].offset;
  const resources = [
    { type: ConfigResourceTypes.TOPIC, name: topic, configNames: ["cleanup.policy"] },
  ];
  const calls = {
    brokers: async () => (await client.describeCluster()).brokers.length,
    create: () => create(`${topic}-new`, 1),
    "create again": () => create(topic, 1),
    "create two partitions": () => create(`${topic}-two`, 2),
    "list topics": async () => (await client.listTopics()).includes(topic),
    replicas: async () => {
      const { topics } = await client.fetchTopicMetadata({ topics: [topic] });
      return topics[0].partitions[0].replicas.length;
    },
    settings: async () =>
      (await client.describeConfigs({ resources })).resources[0].configEntries[0].configValue,
    end: async () => (await client.fetchTopicOffsets(topic))[0].high,
    "by time": () => offsetAt(Number(time)),
    // kafkajs puts the end of the log in the place of the broker's -1.
    "after the last time": async () => (await offsetAt(Number(time) * 2)).replace(/^10$/, "-1"),
    "list groups": async () =>
      (await client.listGroups()).groups.some((group) => group.groupId === groupId),
    "group state": async () => (await client.describeGroups([groupId])).groups[0].state,
    "group offset": async () => (await client.fetchOffsets({ groupId }))[0].partitions[0].offset,
    "delete group": () => client.deleteGroups([groupId]).then(() => "done"),
    "delete topic": () => client.deleteTopics({ topics: [`${topic}-new`] }).then(() => "done"),
  };
  for (const [name, call] of Object.entries(calls)) {
    const answer = await call().catch((error) => `error ${(error.errors?.[0] ?? error).message}`);
    console.log(`${name}: ${answer}`);
  }
  await client.disconnect();
}

await { produce, consume, admin }[verb](...words).catch((error) => {
  console.log(`error ${error.message}`);
  process.exit(1);
});
