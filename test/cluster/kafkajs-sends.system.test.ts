import { readFileSync } from "node:fs";
import kafkajs from "kafkajs";
import { expect, it, onTestFinished } from "vitest";
import { codecs, connect } from "../../src/index.ts";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { TestAuthority } from "../support/certificates.ts";
import { STEADY_LEADER } from "../support/steady-leader.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const PARTITIONS = { keyed: 6, plain: 2 };
const TOPICS = Object.keys(PARTITIONS);

it("loses no record that kafkajs sends to two topics over TLS while a node is killed", async () => {
  using authority = await TestAuthority.create();
  for (const nodeId of ["n1", "n2", "n3"]) await authority.files(`balsa:node:${nodeId}`);
  const tls = await authority.files("balsa:client:admin");
  const cluster = await ProcessCluster.start({
    kafka: true,
    certificates: authority.directory,
    settings: STEADY_LEADER,
  });
  onTestFinished(() => cluster.remove());
  await using client = await connect({ endpoints: cluster.endpoints, tls, retry: LONG_RETRY });
  for (const [topic, partitions] of Object.entries(PARTITIONS)) {
    await client.logs.create(topic, {}, { partitions });
  }

  const [ca, cert, key] = [tls.ca, tls.cert, tls.key].map((path) => readFileSync(path));
  const kafka = new kafkajs.Kafka({
    brokers: [...cluster.brokers],
    ssl: { ca, cert, key },
    logLevel: kafkajs.logLevel.NOTHING,
  });
  const [producer, admin] = [kafka.producer(), kafka.admin()];
  for (const one of [producer, admin]) onTestFinished(() => one.disconnect());
  await producer.connect();

  const acknowledged: string[] = [];
  let sends = 0;
  const send = async () => {
    const values = Array.from({ length: 24 }, (_, at) => `${sends}.${at}`);
    const topicMessages = TOPICS.map((topic) => ({
      topic,
      messages: values.map((value) => ({ key: topic === "keyed" ? value : null, value })),
    }));
    sends++;
    await producer.sendBatch({ topicMessages });
    return acknowledged.push(...values);
  };
  // On a busy machine, an election may outlast the retries of kafkajs.
  const sendOnce = () => eventually("a send succeeds", () => send().catch(() => undefined));

  await sendOnce();
  const sending = sendOnce();
  await cluster.kill("n3");
  await sending;
  await sendOnce();

  for (const topic of TOPICS) {
    const tail = client.log(topic).tail({ from: "start", to: "end", codec: codecs.text });
    const stored = new Set(await Array.fromAsync(tail, ({ value }) => value));
    expect(acknowledged.filter((value) => !stored.has(value))).toEqual([]);
  }

  // The leaders differ, so some of these batches are relayed, in several pieces.
  for (let partition = 0; partition < PARTITIONS.keyed; partition++) {
    const record = { partition, value: Buffer.alloc(600_000) };
    await producer.send({ topic: "keyed", messages: [record, record] });
  }

  // The node must also name the caller when it relays a deletion.
  const partitions = await admin.fetchTopicOffsets("keyed");
  await admin.deleteTopicRecords({ topic: "keyed", partitions });
  const offsets = await admin.fetchTopicOffsets("keyed");
  expect(offsets.map(({ low }) => low)).toEqual(offsets.map(({ high }) => high));
});
