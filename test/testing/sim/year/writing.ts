// The steps that change logs. Each tells the model what its command has answered.
import type { LogSettings } from "../../../../src/common/log-settings.ts";
import { DEFAULT_LOG_NAME } from "../../../../src/common/log-id.ts";
import { partitionName, partitionOf } from "../../../../src/common/partition-name.ts";
import {
  age,
  demand,
  endOf,
  giveUpBefore,
  isCompacted,
  newestByKey,
  type ToldLog,
} from "./model.ts";
import { DEADLINE_MS, GROUP, readRecords } from "./reading.ts";
import type { Operator } from "./operator.ts";

const MAX_LOGS = 4;
/** No year takes this much simulated time. */
export const HOUR_MS = 3_600_000;

export function topicOf({ name }: ToldLog): string {
  return partitionOf(name).topic;
}

export function partitionsOf(site: Operator, log: ToldLog): readonly ToldLog[] {
  return site.logs.filter((one) => topicOf(one) === topicOf(log));
}

export function topicHandle({ client }: Operator, log: ToldLog) {
  return log.name === DEFAULT_LOG_NAME ? client : client.log(topicOf(log));
}

export function askSettings(site: Operator, name: string): Promise<LogSettings> {
  return site.retry(`read the settings of ${name}`, () => site.handle({ name }).admin.settings());
}

export async function learnLog(site: Operator, name: string): Promise<ToldLog> {
  const log = { name, settings: await askSettings(site, name), records: [], trimmedTo: 0 };
  site.logs.push(log);
  return log;
}

export function firstSettings(site: Operator): Partial<LogSettings> {
  if (site.chance(0.55)) {
    return {
      cleanupPolicy: site.oneOf(["compact", "compact,delete"]),
      ...site.oneOf([{}, { maxCompactionLagMs: DEADLINE_MS }, { minCompactionLagMs: HOUR_MS }]),
      snapshotMaxRecordBytes: site.oneOf([1024, 1 << 20]),
    };
  }
  return site.chance(0.7)
    ? { remoteStorageEnable: true, localRetentionBytes: 1 }
    : { retentionMs: HOUR_MS };
}

/** Creates a log, or adds a partition to the topic of `log`. */
export async function addLog(site: Operator, log: ToldLog): Promise<void> {
  if (site.logs.length >= MAX_LOGS) return;
  const { logs } = site.client;
  let name = `log-${site.serial()}`;
  if (log.name === DEFAULT_LOG_NAME) {
    // The story extends its topics, and writes any key to any partition.
    const settings = { ...firstSettings(site), keyRouting: "any" } as const;
    await site.retry("create a log", () => logs.create(name, settings, { ifNotExists: true }));
    site.note("log created", `${name} ${JSON.stringify(settings)}`);
  } else {
    const count = partitionsOf(site, log).length;
    name = partitionName(topicOf(log), count);
    await site.retry("extend a topic", async () => {
      if ((await logs.list()).every((one) => one.name !== name)) {
        await logs.extend(topicOf(log), count + 1, { confirmMovedKeys: true });
      }
    });
    site.note("topic extended", name);
  }
  await append(site, await learnLog(site, name));
}

export async function append(site: Operator, log: ToldLog): Promise<void> {
  const producer = site.handle(log).producer();
  for (let batches = site.between(1, 8); batches > 0; batches--) {
    const inputs = Array.from({ length: site.between(1, 4) }, () => ({
      key: `k${site.chance(0.6) ? site.between(0, 3) : site.serial()}`,
      value: `<value ${site.serial()} ${"x".repeat(60)}>`,
    }));
    const sentMs = site.wallMs;
    const acks = await producer.appendBatch(inputs);
    demand(
      acks[0]?.offset === endOf(log),
      `${log.name} goes on at offset ${acks[0]?.offset}, not at ${endOf(log)}`,
    );
    for (const input of inputs) log.records.push({ ...input, offset: endOf(log), sentMs });
  }
  await producer.close();
  site.note("append", `${log.name} up to ${endOf(log)}`);
}

export async function deleteKey(site: Operator, log: ToldLog): Promise<void> {
  if (!isCompacted(log) || log.records.length === 0) return;
  const key = String(site.oneOf(log.records).key);
  const sentMs = site.wallMs;
  await site.retry("delete a key", async () => {
    const view = site.handle(log).view();
    try {
      await view.del(key);
    } finally {
      await view.close();
    }
  });
  site.note("key deleted", `${key} in ${log.name}`);

  // An attempt that failed may have written a tombstone, too.
  const { highWatermark } = await site.retry("ask for offsets", () => site.handle(log).offsets());
  while (endOf(log) < highWatermark) {
    log.records.push({ key, value: null, offset: endOf(log), sentMs });
  }
  const { value = null } = newestByKey(await readRecords(site, log)).get(key) ?? {};
  demand(value === null, `the deleted key ${key} lives on in ${log.name}`);
}

export async function trim(
  site: Operator,
  log: ToldLog,
  before = site.between(0, endOf(log)),
): Promise<void> {
  if (before <= log.trimmedTo) return;
  const { admin } = site.handle(log);
  await site.retry(`trim ${log.name}`, async () => {
    // A trim beyond the newest snapshot is refused.
    await admin.trim(before).catch(() => admin.triggerSnapshot().then(() => admin.trim(before)));
  });
  giveUpBefore(log, before);
  log.trimmedTo = before;
  site.note("trim", `${log.name} before ${before}`);
}

export async function changeSettings(site: Operator, log: ToldLog): Promise<void> {
  const { compactionKeepLastRecord, deleteRetentionMs, minCompactionLagMs, remoteStorageEnable } =
    log.settings;
  const choices: Partial<LogSettings>[] = [{ segmentBytes: site.oneOf([512, 2048, 16_384]) }];
  if (isCompacted(log)) {
    choices.push(
      { minCompactionLagMs: 0, maxCompactionLagMs: DEADLINE_MS },
      { minCompactionLagMs: HOUR_MS - minCompactionLagMs, maxCompactionLagMs: null },
      { deleteRetentionMs: deleteRetentionMs > 0 ? 0 : HOUR_MS },
      { compactionKeepLastRecord: !compactionKeepLastRecord },
    );
  } else {
    choices.push(
      { retentionMs: site.oneOf([null, 10_000]) },
      remoteStorageEnable
        ? { localRetentionBytes: site.oneOf([1, 4096]) }
        : { remoteStorageEnable: true },
    );
  }
  await applySettings(site, log, { ...site.oneOf(choices), ...site.oneOf(choices) });
}

export async function applySettings(
  site: Operator,
  log: ToldLog,
  changes: Partial<LogSettings>,
): Promise<void> {
  await site.retry("change settings", () =>
    topicHandle(site, log).admin.changeSettings(changes, { confirmDeletion: true }),
  );
  for (const one of partitionsOf(site, log)) {
    age(one, site.wallMs);
    one.settings = { ...one.settings, ...changes };
  }
  site.note("settings changed", `${topicOf(log)} ${JSON.stringify(changes)}`);
}

export async function commitGroup(site: Operator, log: ToldLog): Promise<void> {
  for (let commits = site.between(1, 6); commits > 0; commits--) {
    log.groupOffset = await site.retry("move a group", () =>
      site.handle(log).admin.seekGroup(GROUP, "end", { create: true }),
    );
  }
  site.note("group commit", log.name);
}

/** Gives the nodes time for their background work. */
export async function rest(site: Operator, log: ToldLog): Promise<void> {
  await site.sleep(site.between(500, 3000));
  const { segments } = await site.retry("list segments", () => site.handle(log).admin.segments());
  if (segments.some(({ state }) => state === "remote")) site.note("segment only remote", log.name);
}
