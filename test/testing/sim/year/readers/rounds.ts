// The parts of a year of readers that need only a client.
import { DEFAULT_LOG_NAME } from "../../../../../src/common/log-id.ts";
import type { LogSettings } from "../../../../../src/common/log-settings.ts";
import { partitionName } from "../../../../../src/common/partition-name.ts";
import { topicOf } from "../../../../../src/common/topics.ts";
import type { ToldLog } from "../model.ts";
import type { Operator } from "../operator.ts";
import { learnLog, trim } from "../writing.ts";
import { appendRecords, deleteKeys, type Shape } from "./data.ts";
import { Read, type Reader } from "./read.ts";

/** Prepares the default log, or creates a topic with one or two partitions. */
export async function createLogs(site: Operator, settings: Partial<LogSettings>): Promise<void> {
  const { admin, logs } = site.client;
  const partitions = site.between(0, 2);
  if (partitions === 0) {
    await admin.changeSettings(settings);
    await learnLog(site, DEFAULT_LOG_NAME);
  } else {
    // Each partition gets its records by its own name, whatever their keys.
    await logs.create("orders", { ...settings, keyRouting: "any" }, { partitions });
    for (let at = 0; at < partitions; at++) {
      await learnLog(site, partitionName(topicOf("orders"), at));
    }
  }
  site.note("log created", `${partitions} partitions, ${JSON.stringify(settings)}`);
}

export async function snapshot(site: Operator, log: ToldLog): Promise<void> {
  await site.retry("take a snapshot", () => site.handle(log).admin.triggerSnapshot());
  site.note("snapshot", log.name);
}

/** Changes the log as programs and operators do on an ordinary day. */
export async function write(site: Operator, log: ToldLog, shape: Shape): Promise<void> {
  if (site.chance(0.8)) await appendRecords(site, log, shape);
  if (site.chance(0.4)) await deleteKeys(site, log);
  if (site.chance(0.25)) await snapshot(site, log);
  if (site.chance(0.04)) await trim(site, log);
}

/** Starts all readers at once, and often a writer beside them. */
export async function readAtOnce<Site extends Operator>(
  site: Site,
  log: ToldLog,
  shape: Shape,
  readers: readonly Reader<Site>[],
): Promise<void> {
  const reads = site.shuffled(readers).map((reader) => new Read(site, log).run(reader));
  await Promise.all([...reads, ...(site.chance(0.5) ? [write(site, log, shape)] : [])]);
}

/** Deletes the groups and queues of the readers, because `check` would call them abandoned. */
export async function deleteNames(site: Operator, log: ToldLog): Promise<void> {
  const { admin } = site.handle(log);
  await site.retry("delete the groups and queues", async () => {
    for (const { name } of (await admin.names()).groups) await admin.forgetName("group", name);
    for (const { name } of await admin.queues()) await admin.deleteQueue(name);
  });
}
