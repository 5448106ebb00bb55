import { setTimeout as sleep } from "node:timers/promises";
import { commitOf, leaderOf } from "./brokers.ts";
import { type Program, type Seen, waitFor } from "./program.ts";
import { check, type Finding, type Trial, works } from "./trial.ts";

/** A commit that the brokers had confirmed when the consumer had printed `printed` records. */
export interface Commit {
  readonly offset: number;
  readonly printed: number;
}

/** kcat reads its input in blocks of 1 KiB, which ten such lines fill. */
const lineOf = (number: number): string => String(number).padStart(104, "0");

function checkAcks(log: readonly Seen[], acks: Program["acks"]): void {
  for (const [value, offset] of acks) {
    check(log[offset]?.value === value, `record ${value} is not at its offset ${offset}`);
  }
}

/** The value of each record is its number in the producer's input. */
export function checkOnceInOrder(
  log: readonly Seen[],
  sent: number,
  { acks, errors }: Pick<Program, "acks" | "errors">,
): void {
  for (const [at, { offset, value }] of log.entries()) {
    check(offset === at, `the log lacks offset ${at}`);
    const before = Number(log[at - 1]?.value ?? -1);
    check(Number(value) > before, `record ${value} follows record ${before}, at offset ${at}`);
  }
  checkAcks(log, acks);
  // kcat prints only failures, so silence is its acknowledgement.
  check(errors.length > 0 || log.length === sent, `the log has ${log.length} of ${sent} records`);
}

/** A member that joins again goes back to its last commit, but never further. */
export function checkReading(
  read: readonly Seen[],
  log: readonly Seen[],
  commits: readonly Commit[],
): void {
  let end = 0;
  for (const [at, { offset, value }] of read.entries()) {
    check(log[offset]?.value === value, `the consumer read ${value}, which is not at ${offset}`);
    check(offset <= end, `the consumer skipped from offset ${end} to ${offset}`);
    const commit = commits.findLast(({ printed }) => printed <= at)?.offset ?? 0;
    const wentBack = offset <= (read[at - 1]?.offset ?? -1);
    check(!wentBack || offset >= commit, `the consumer went back to ${offset}, before ${commit}`);
    end = Math.max(end, offset + 1);
  }
  check(end === log.length, `the consumer read ${end} of ${log.length} records`);
}

/** Kills the topic's leader and then the coordinator, each after a new commit. */
async function killLeaders(
  trial: Trial,
  producer: Program,
  consumer: Program,
  feed: () => void,
): Promise<Commit[]> {
  const { brokers, name: topic } = trial;
  const hasEnded = (): boolean => producer.hasEnded || consumer.hasEnded;
  const position = (): number => consumer.records.at(-1)?.offset ?? 0;
  const commits: Commit[] = [];
  const commit = async (): Promise<void> => {
    // What the consumer has fetched before a kill is too little to reach this offset.
    const least = position() + 250;
    await waitFor("new records at the consumer", () => hasEnded() || position() >= least);
    check(!hasEnded(), "a client has given up");
    const offset = await commitOf(brokers, trial.name, topic, least);
    commits.push({ offset, printed: consumer.records.length });
  };
  await commit();
  for (const led of [topic, brokers.topicOfGroups]) {
    const victim = await leaderOf(brokers, led);
    // After this burst, the kill meets batches that are not answered yet.
    for (let batch = 0; batch < 20; batch++) await sleep(2).then(feed);
    await brokers.kill(victim);
    try {
      await commit();
    } finally {
      await brokers.start(victim);
    }
  }
  await leaderOf(brokers, topic);
  return commits;
}

/** A producer and a group work without a pause while nodes are killed. */
export async function kills(trial: Trial): Promise<readonly Finding[]> {
  const topic = await trial.topic();
  const producer = trial.producer(topic, "idempotent");
  const consumer = trial.consumer("default", topic);
  let sent = 0;
  const feed = (): void => producer.write(Array.from({ length: 10 }, () => lineOf(sent++)));
  const feeding = setInterval(feed, 100);
  const commits = await killLeaders(trial, producer, consumer, feed).finally(() =>
    clearInterval(feeding),
  );
  feed();
  await producer.flush();
  await waitFor("the last record at the consumer", () => consumer.hasRead(lineOf(sent - 1)));
  await Promise.all([producer.stop(), consumer.stop()]);

  const log = await trial.read(topic);
  if (trial.client.isShipper === true) {
    const distinct = new Set(log.map(({ value }) => value)).size;
    check(distinct === sent, `the log has ${distinct} of ${sent} lines`);
    return [works("kills", `${sent} lines, ${log.length - sent} written twice`)];
  }
  if (trial.client.lacks?.includes("idempotence")) checkAcks(log, producer.acks);
  else checkOnceInOrder(log, sent, producer);
  checkReading(consumer.records, log, commits);
  check(consumer.errors.length === 0, `the consumer failed: ${consumer.errors[0]}`);
  const failed = [...new Set(producer.errors)]
    .map((error) => `; a send failed: ${error}`)
    .slice(0, 3);
  const again = consumer.records.length - log.length;
  return [works("kills", `${log.length} records, ${again} read again${failed.join("")}`)];
}
