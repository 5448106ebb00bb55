import kafkajs from "kafkajs";
import type { Admin } from "../../src/index.ts";
import { eventually } from "./until.ts";

interface Reading {
  readonly brokers: readonly string[];
  readonly groupId: string;
  readonly topic: string;
  /** The number of records in all partitions of the topic. */
  readonly records: number;
}

/** Runs a member of a Kafka group until it has committed all records. Returns the new values. */
export async function readToEnd(admin: Admin, reading: Reading): Promise<readonly string[]> {
  const { brokers, groupId, topic, records } = reading;
  const logLevel = kafkajs.logLevel.NOTHING;
  const kafka = new kafkajs.Kafka({ brokers: [...brokers], logLevel, retry: { retries: 12 } });
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });

  // After an election, the group may deliver one of the new records again.
  const values = new Set<string>();
  try {
    await consumer.connect();
    // A node closes the connection during a long election, and kafkajs does not repeat this call.
    await eventually(`${groupId} has subscribed to ${topic}`, async () => {
      try {
        await consumer.subscribe({ topic, fromBeginning: true });
        return true;
      } catch (thrown) {
        if ((thrown as Error).name === "KafkaJSConnectionClosedError") return false;
        throw thrown;
      }
    });

    await consumer.run({
      eachMessage: async ({ message }) => void values.add(String(message.value).trimEnd()),
    });
    await eventually(`${groupId} has committed all of ${topic}`, async () => {
      const positions = (await admin.names()).kafkaGroups.filter(({ name }) => name === groupId);
      return positions.reduce((sum, { nextOffset }) => sum + (nextOffset ?? 0), 0) === records;
    });
  } finally {
    await consumer.disconnect();
  }
  return [...values];
}
