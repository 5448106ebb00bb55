// The part of a sample with what cluster version 15 stores: producers, groups and queues on whole
// topics, idempotency keys, filters, kept tombstones, and many logs of dead letters.
import { expect } from "vitest";
import type { Client, Log, LogRecord } from "../../../src/index.ts";
import type { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import { eventually } from "../until.ts";
import type { Contents } from "./contents.ts";
import type { SampleCluster } from "./releases.ts";

export const TOPICS: SampleCluster = {
  name: "topics",
  size: 1,
  kind: "trimmed",
  stored: "encrypted",
  http: true,
};

/** The `expected.json` of this part. Its backup has the same contents. */
export interface ExpectedTopics {
  readonly contents: Contents;
  readonly lags: Readonly<Record<string, number>>;
}

const CLICKS = "clicks";
/** A topic that has the positions and the results of a group and a queue that read `CLICKS`. */
const COUNTS = "counts";
const STOCK = "stock";
const MAILS = "mails";
/** The number of records that each run of the import adds. */
const RUN = 12;
/** Earlier versions remembered eight of these logs. */
const LETTER_LOGS = 9;
const REQUEST = ["a", "b", "c", "d"].map((key) => ({ key: `hook-${key}`, value: `hook ${key}` }));

type Handler = (record: LogRecord) => { readonly value: string }[] | undefined;

interface Consumer {
  readonly work: (handler: Handler, signal: AbortSignal) => Promise<void>;
  readonly reads?: (record: LogRecord) => boolean;
  readonly hasResults?: true;
}

function consumersOf(client: Client): Readonly<Record<string, Consumer>> {
  const [clicks, counts] = [client.log(CLICKS), client.log(COUNTS)];
  const by = (worker: { work(handler: Handler, options: object): Promise<void> }) => ({
    work: (handler: Handler, signal: AbortSignal) => worker.work(handler, { signal }),
  });
  const inPartition = (wanted: number) => (record: LogRecord) => record.partition === wanted;

  return {
    group: by(clicks.group("all")),
    filtered: {
      ...by(clicks.group("filtered", { keyPrefix: "even" })),
      reads: ({ key }) => key?.startsWith("even") === true,
    },
    first: { ...by(client.log(`${CLICKS}@0`).group("first")), reads: inPartition(0) },
    second: { ...by(client.log(`${CLICKS}@1`).group("second")), reads: inPartition(1) },
    queue: by(clicks.queue("all")),
    sourceGroup: { ...by(counts.group("adding", { source: CLICKS })), hasResults: true },
    sourceQueue: { ...by(counts.queue("billing", { source: CLICKS })), hasResults: true },
  };
}

/** Leaves each consumer of the topic before the last run of the import. */
export async function fillTopics(client: Client, nodes: ProcessCluster): Promise<void> {
  await client.logs.create(CLICKS, {}, { partitions: 2 });
  await client.logs.create(COUNTS, {}, { partitions: 2 });
  await importRuns(client, 1);
  for (const log of ["default", CLICKS]) expect((await post(nodes, log, REQUEST)).status).toBe(200);
  await client.logs.extend(CLICKS, 3, { confirmMovedKeys: true });
  await importRuns(client, 2);
  await consume(client, await recordsIn(client.log(CLICKS)));

  await leaveTombstone(client);
  await buryLetters(client);
  // So the checkpoints have all this, and the last run is only in the entries after them.
  for (const log of ["default", CLICKS, COUNTS, MAILS]) {
    await client.log(log).admin.roll({ withoutRecords: true });
  }
  await importRuns(client, 3);
}

/** Returns the lag of each group and queue, which shows the partitions that it holds. */
export async function lagsOf(client: Client): Promise<ExpectedTopics["lags"]> {
  const lags: Record<string, number> = {};
  for (const log of [CLICKS, COUNTS, STOCK]) {
    const { admin } = client.log(log);
    for (const { lag, name } of (await admin.names()).groups) lags[`${log} group ${name}`] = lag;
    for (const { lag, name } of await admin.queues()) lags[`${log} queue ${name}`] = lag;
  }
  return lags;
}

/** Checks that everything continues where `fillTopics` has left it. */
export async function topicsGoOn(client: Client, nodes: ProcessCluster): Promise<void> {
  // A log forgets an idempotency key after ten minutes, so this comes first.
  for (const log of ["default", CLICKS]) {
    const repeated = await post(nodes, log, REQUEST);
    expect(await repeated.json(), log).toMatchObject({ duplicates: REQUEST.length });
    expect((await post(nodes, log, REQUEST.slice(1))).status, log).toBe(422);
  }

  const clicks = client.log(CLICKS);
  expect(await importRuns(client, 4)).toBe(3 * RUN - 1);
  const records = await recordsIn(clicks);
  const imported = Array.from({ length: 4 * RUN }, (_, sequence) => `${sequence}`);
  const values = [...imported, ...REQUEST.map(({ value }) => value)];
  expect(records.map(readValue).toSorted()).toEqual(values.toSorted());

  const otherFilter = clicks.group("filtered", { keyPrefix: "odd" });
  await expect(otherFilter.work(() => expect.unreachable())).rejects.toThrow(
    "this member asks for",
  );
  await consume(
    client,
    records.filter((record) => Number(readValue(record)) >= 2 * RUN),
  );
  const results = ["sourceGroup", "sourceQueue"].flatMap((by) =>
    values.map((one) => `${by} ${one}`),
  );
  expect((await recordsIn(client.log(COUNTS))).map(readValue).toSorted()).toEqual(
    results.toSorted(),
  );

  await compact(client.log(STOCK));
  expect(await readStock(client)).toContainEqual({ key: "milk", value: null });
  const letters = await client.log(MAILS).admin.redriveQueue("send");
  expect(letters).toMatchObject({ redriven: LETTER_LOGS });
}

/** Imports the records of that many runs from the start. Returns the earlier `lastSequence`. */
async function importRuns(client: Client, runs: number): Promise<number | undefined> {
  await using producer = client.log(CLICKS).producer({ name: "import" });
  const last = await producer.lastSequence;
  const appends = Array.from({ length: runs * RUN }, (_, sequence) => {
    const key = `${sequence % 2 === 0 ? "even" : "odd"}-${sequence}`;
    return producer.append({ key, value: `${sequence}` }, { sequence });
  });
  await Promise.all(appends);
  return last;
}

async function post(nodes: ProcessCluster, log: string, records: readonly object[]) {
  return await fetch(`http://${nodes.node("n1").http}/logs/${log}/records?atomic=false`, {
    method: "POST",
    headers: { "content-type": "application/json", "idempotency-key": "hook", connection: "close" },
    body: records.map((record) => JSON.stringify(record)).join("\n"),
  });
}

/** Runs each consumer until it has got its part of `records`, and checks that it got no other. */
async function consume(client: Client, records: readonly LogRecord[]): Promise<void> {
  const runs = Object.entries(consumersOf(client)).map(async ([name, consumer]) => {
    const wanted = records.filter((record) => consumer.reads?.(record) ?? true).map(readValue);
    const got: string[] = [];
    const handler: Handler = (record) => {
      got.push(readValue(record));
      return consumer.hasResults && [{ value: `${name} ${readValue(record)}` }];
    };

    const stop = new AbortController();
    const hasAll = () => got.length >= wanted.length;
    await Promise.all([
      consumer.work(handler, stop.signal),
      eventually(`${name} has all records`, hasAll).finally(() => stop.abort()),
    ]);
    expect(got.toSorted(), name).toEqual(wanted.toSorted());
  });
  await Promise.all(runs);
}

/** One tombstone is gone before the group begins, and a later one waits for the group. */
async function leaveTombstone(client: Client): Promise<void> {
  const settings = { cleanupPolicy: "compact", deleteRetentionMs: 1 } as const;
  const stock = await client.logs.create(STOCK, settings);
  await using producer = stock.producer();
  await producer.appendBatch(["tea", "milk"].map((key) => ({ key, value: "1" })));
  await producer.append({ key: "tea", value: null });
  await eventually("the first tombstone is gone", async () => {
    await compact(stock);
    return (await recordsIn(stock)).every(({ key }) => key !== "tea");
  });

  await readStock(client);
  await producer.append({ key: "milk", value: null });
  await compact(stock);
}

/** Resolves when a compaction has removed a record that this call has replaced. */
async function compact(log: Log): Promise<void> {
  await using producer = log.producer();
  for (const value of ["old", "new"]) await producer.append({ key: "filler", value });
  await log.admin.triggerSnapshot();
  await eventually("a compaction", async () =>
    (await recordsIn(log)).every((record) => readValue(record) !== "old"),
  );
}

/** Lets the group read to the end of the log, and returns what it got. */
async function readStock(client: Client): Promise<readonly object[]> {
  const stock = client.log(STOCK);
  const { highWatermark } = await stock.offsets();
  const stop = new AbortController();
  const got: object[] = [];
  const handler = ({ key, offset, value }: LogRecord): void => {
    got.push({ key, value });
    if (offset === highWatermark - 1) stop.abort();
  };
  await stock.group("cache").work(handler, { signal: stop.signal });
  return got;
}

/** Each job dies at a worker that has another log of dead letters. */
async function buryLetters(client: Client): Promise<void> {
  const mails = await client.logs.create(MAILS);
  await using producer = mails.producer();
  for (let at = 0; at < LETTER_LOGS; at++) {
    const letters = await client.logs.create(`dead-${at}`);
    await producer.append({ value: `mail ${at}` });

    const stop = new AbortController();
    const options = { maxAttempts: 1, deadLetters: letters.name, onFailure: () => undefined };
    const fail = () => Promise.reject(new Error("no such address"));
    const isBuried = async () =>
      (await letters.offsets()).highWatermark > 0 &&
      (await mails.admin.describeQueue("send")).lag === 0;
    await Promise.all([
      mails.queue("send").work(fail, { ...options, signal: stop.signal }),
      eventually(`a letter in ${letters.name}`, isBuried).finally(() => stop.abort()),
    ]);
  }
}

function recordsIn(log: Log): Promise<LogRecord[]> {
  return Array.fromAsync(log.tail({ from: "start", to: "end" }));
}

function readValue({ value }: LogRecord): string {
  return Buffer.from(value ?? []).toString();
}
