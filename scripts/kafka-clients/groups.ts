import { commitOf, leaderOf, waitForMembers } from "./brokers.ts";
import { type Program, waitFor } from "./program.ts";
import { check, expected, type Finding, type Trial, works } from "./trial.ts";

/** Tests a group that reads two topics while its members join, hang, wake up and leave. */
export async function members(trial: Trial): Promise<readonly Finding[]> {
  const topics = [await trial.topic("-a"), await trial.topic("-b")];
  const all: Program[] = [];
  let rounds = 0;
  /** Writes a record to each topic, and returns the member that reads the first topic's record. */
  const round = async (what: string, among: readonly Program[]): Promise<Program> => {
    await waitForMembers(trial.brokers, trial.name, among.length);
    const values = topics.map((topic) => `${topic}-${rounds}`);
    rounds++;
    for (const [at, topic] of topics.entries()) await trial.write(topic, values.slice(at, at + 1));
    return waitFor(`records after ${what}`, () => {
      const readers = values.map((value) => among.find((one) => one.hasRead(value)));
      return readers.every((reader) => reader !== undefined) && readers[0];
    });
  };
  const without = (gone: Program): Program[] => all.filter((one) => one !== gone);

  all.push(trial.consumer("impatient", ...topics));
  await round("the first member came", all);
  all.push(trial.consumer("impatient", ...topics));
  const hanging = await round("the second member came", all);
  hanging.signal("SIGSTOP");
  await round("a member hung", without(hanging));
  hanging.signal("SIGCONT");
  const leaving = await round("the member woke up", all);
  await leaving.stop();
  await (await round("a member left", without(leaving))).stop();
  for (const topic of topics) await commitOf(trial.brokers, trial.name, topic, rounds);
  return [works("members")];
}

/** Two members share a topic with four partitions. Then one leaves, and the other reads all. */
export async function partitions(trial: Trial): Promise<readonly Finding[]> {
  const topic = await trial.topic("", {}, 4);
  const both = [trial.consumer("default", topic), trial.consumer("default", topic)] as const;
  /** Writes a record to each partition, and returns how many of them each member has read. */
  const round = async (memberCount: number): Promise<string> => {
    await waitForMembers(trial.brokers, trial.name, memberCount, 4);
    const values = [0, 1, 2, 3].map((partition) => `${memberCount}-${partition}`);
    for (const [partition, value] of values.entries()) await trial.write(topic, [value], partition);
    await both[0].until("a record of each partition", () =>
      values.every((value) => both.some((one) => one.hasRead(value))),
    );
    return both.map((one) => values.filter((value) => one.hasRead(value)).length).join(" + ");
  };
  const shared = await round(2);
  await both[1].stop();
  return [expected("shared partitions", `${shared}, then ${await round(1)}`, "2 + 2, then 4 + 0")];
}

/** A member commits after each poll, as in the guide, while its coordinator hands over. */
export async function transfer(trial: Trial): Promise<readonly Finding[]> {
  if (trial.client.java === undefined) return [];
  const { brokers } = trial;
  const topic = await trial.topic();
  const consumer = trial.consumer("committing", topic);
  const sent: string[] = [];
  const feed = async (): Promise<void> => {
    const lines = Array.from({ length: 50 }, (_, at) => String(sent.length + at));
    await trial.write(topic, lines);
    sent.push(...lines);
  };
  await waitForMembers(brokers, trial.name, 1);
  const coordinator = await leaderOf(brokers, brokers.topicOfGroups);
  await feed();
  await consumer.until("the first record", () => consumer.hasRead("0"));
  await brokers.handOver(coordinator);
  await feed();
  await consumer.until("the last record", () => consumer.hasRead(`${sent.length - 1}`));
  await consumer.stop();
  check(consumer.errors.length === 0, `the consumer failed: ${consumer.errors[0]}`);
  const read = consumer.records.map(({ value }) => value).join();
  check(read === sent.join(), `the consumer read ${read}`);
  return [works("planned transfer")];
}

/** Java's session lasts for 45 s after the last heartbeat, which is up to 3 s old. */
const REST_OF_SESSION_S = 42;

/** A static member is killed. Its successor must not wait until the old session has ended. */
export async function staticMember(trial: Trial): Promise<readonly Finding[]> {
  if (trial.client.java === undefined) return [];
  const topic = await trial.topic();
  const live = async (value: string): Promise<void> => {
    await trial.write(topic, [value]);
    const member = trial.consumer("static", topic);
    await member.until(`the ${value} record`, () => member.hasRead(value));
    member.signal("SIGKILL");
  };
  await live("first");
  const killedMs = performance.now();
  await live("second");
  const seconds = Math.round((performance.now() - killedMs) / 1000);
  check(seconds < REST_OF_SESSION_S, `the restart took ${seconds} s`);
  return [works("static member", `${seconds} s with the start of Java`)];
}
