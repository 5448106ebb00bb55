import { setTimeout as sleep } from "node:timers/promises";
import { commitOf } from "./brokers.ts";
import { type Seen, waitFor } from "./program.ts";
import { check, expected, type Finding, type Trial, works } from "./trial.ts";

const numbers = (from: number, count: number): string[] =>
  Array.from({ length: count }, (_, at) => String(from + at));

const text = (records: readonly Seen[]): string =>
  records.map(({ offset, value }) => `${offset}=${value}`).join(" ");

/** The group reads a log whose offsets have gaps. */
export async function compacted(trial: Trial): Promise<readonly Finding[]> {
  const topic = await trial.topic("", trial.brokers.compacted);
  const log = await waitFor("a compaction", async () => {
    const lines = numbers(0, 100).map((value) => `${Number(value) % 7}:${value}`);
    await trial.write(topic, ["once:first", ...lines]);
    await trial.brokers.compact(topic);
    await sleep(2000);
    const records = await trial.read(topic);
    return records.some(({ offset }, at) => offset !== at) && records;
  });
  const consumer = trial.consumer("default", topic);
  const last = log.at(-1)?.offset;
  await waitFor("the last record", () => consumer.records.at(-1)?.offset === last);
  await consumer.stop();
  // Compaction may go on meanwhile, so only what it has left in the end must have been read.
  const left = await trial.read(topic);
  const read = consumer.records.filter((one) => left.some(({ offset }) => offset === one.offset));
  check(text(read) === text(left), `the consumer read ${text(read)} of ${text(left)}`);
  return [works("compacted")];
}

/**
 * Tests a group on a topic whose last records were compacted away. The group must wait at the end
 * of the topic, and then read new records.
 */
export async function compactedEnd(trial: Trial): Promise<readonly Finding[]> {
  const { brokers } = trial;
  const topic = await trial.topic("", { ...brokers.compacted, "delete.retention.ms": "0" });
  await trial.write(topic, ["a:a", "b:b", "c:c", "d:d", "d:"]);
  await waitFor("a compaction", async () => {
    await brokers.compact(topic);
    return brokers.keepsLastRecord || (await trial.read(topic)).length === 3;
  });
  const consumer = trial.consumer("default", topic);
  await consumer.until("the last record that is left", () => consumer.hasRead("c"));
  await sleep(2000);
  await trial.write(topic, ["e:e"]);
  await consumer.until("a new record", () => consumer.hasRead("e"));
  const read = consumer.records.filter(({ offset }) => offset !== 3 && offset !== 4);
  return [expected("compacted end", text(read.slice(0, 10)), "0=a 1=b 2=c 5=e")];
}

/** Sends lines with a producer of their own. The answer is "works", or the producer's error. */
async function send(trial: Trial, topic: string, mode: string, lines: readonly string[]) {
  const startedMs = performance.now();
  const producer = trial.producer(topic, mode);
  producer.write(lines);
  await producer.stop();
  const [error] = producer.errors;
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  return { answer: error === undefined ? "works" : `error ${error}`, seconds };
}

export async function codecs(trial: Trial): Promise<readonly Finding[]> {
  const topic = await trial.topic();
  const findings: Finding[] = [];
  for (const codec of ["default", ...trial.client.codecs]) {
    // Clients send a batch uncompressed if compression does not make it smaller.
    const lines = numbers(0, 100).map((value) => `${codec}-${value}-${"ab".repeat(500)}`);
    const { answer } = await send(trial, topic, codec, lines);
    const stored = (await trial.read(topic)).filter(({ value }) => value.startsWith(codec));
    const isStored = stored.map(({ value }) => value).join() === lines.join();
    const isRight = answer === "works" && isStored;
    findings.push({ question: `compression ${codec}`, answer, isRight });
  }
  return findings;
}

/** A producer writes to a topic that does not exist. */
export async function firstUse(trial: Trial): Promise<readonly Finding[]> {
  const { answer } = await send(trial, trial.name, "default", ["x"]);
  const isRight = trial.client.lacks?.includes("creation")
    ? /unknown.topic/i.test(answer)
    : answer === "works" && text(await trial.read(trial.name)) === "0=x";
  return [{ question: "first use", answer, isRight }];
}

/** What Balsa leaves out must fail without a timeout, and write nothing. */
export async function refusals(trial: Trial): Promise<readonly Finding[]> {
  const topic = await trial.topic();
  const refuse = async (question: string, mode: string, line = "x") => {
    const { answer, seconds } = await send(trial, topic, mode, [line]);
    // A client waits until its timeout for a missing partition, which might still be created.
    const mayWait = mode === "partition";
    const isRight = answer !== "works" && (mayWait || !/time(d )?out/i.test(answer));
    return { question, answer, isRight, remark: `${seconds} s` };
  };
  const findings = await Promise.all([
    ...(trial.client.lacks?.includes("transactions")
      ? []
      : [refuse("a transaction", "transaction")]),
    refuse("a missing partition", "partition"),
    refuse("a record of 2 MB", "large", "x".repeat(2_000_000)),
  ]);
  const areRefused = findings.every(({ isRight }) => isRight);
  check(!areRefused || (await trial.read(topic)).length === 0, "a refused record was written");
  return findings;
}

const ADMIN_ANSWERS: Readonly<Record<string, RegExp>> = {
  brokers: /^3$/,
  create: /^done$/,
  "create again": /^error/,
  "create two partitions": /^done$/,
  "list topics": /^true$/i,
  replicas: /^3$/,
  settings: /^delete$/,
  end: /^10$/,
  "by time": /^5$/,
  "after the last time": /^-1$/,
  "list groups": /^true$/i,
  "group state": /^empty$/i,
  "group offset": /^10$/,
  "delete group": /^done$/,
  "delete topic": /^done$/,
};

/** The topic has five records before a time and five after it, and a group has read them all. */
export async function admin(trial: Trial): Promise<readonly Finding[]> {
  if (trial.client.admin === undefined) return [];
  const topic = await trial.topic();
  await trial.write(topic, numbers(0, 5));
  const timeMs = Date.now() + 50;
  await sleep(100);
  await trial.write(topic, numbers(5, 5));
  const consumer = trial.consumer("default", topic);
  await waitFor("the last record", () => consumer.hasRead("9"));
  await commitOf(trial.brokers, trial.name, topic, 10);
  await consumer.stop();

  const program = trial.start(trial.client.admin(trial.list, topic, trial.name, timeMs));
  await program.stop();
  return Object.entries(ADMIN_ANSWERS).map(([question, right]) => {
    const line = program.lines.find((one) => one.startsWith(`${question}: `));
    const answer = line?.slice(question.length + 2) ?? `no answer: ${program.describe()}`;
    return { question, answer, isRight: right.test(answer) };
  });
}
