import { codecs, type Group, type Log, type LogRecord } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";

export const codec = codecs.text;
export const upTo = (end: number) => Array.from({ length: end }, (_, at) => at);
export const ascending = (one = 0, other = 0) => one - other;
export const partitionsOf = (group: Group<string>) =>
  group.partitions.map(({ partition }) => partition);
export const values = (records: readonly LogRecord<string>[]) =>
  records.map(({ value }) => value ?? "").sort();

/** Starts a cluster with the topic `rides`. */
export async function start(partitions: number, nodes = 1) {
  const cluster = await createTestCluster(nodes, { seed: 1 });
  const client = await cluster.connect();
  const rides = await client.logs.create("rides", {}, { partitions });

  /** Appends `count` records to each of the first partitions, and returns their values. */
  const fill = async (label: string, count: number, first = partitions) => {
    const batches = upTo(first).map((at) => upTo(count).map((nth) => `${label}${at}.${nth}`));
    for (const [at, batch] of batches.entries()) {
      await client.log(`rides@${at}`).producer().appendBatch(batch);
    }
    return batches.flat().sort();
  };
  const positions = (count = partitions) =>
    Promise.all(
      upTo(count).map(async (at) => {
        const { groups } = await client.log(`rides@${at}`).admin.names();
        return groups[0]?.nextOffset;
      }),
    );

  const seen: LogRecord<string>[] = [];
  const work = (options = {}, workOptions = {}, log: Log = client.log("rides")) => {
    const group = log.group("g", { codec, ...options });
    void group.work((record) => void seen.push(record), workOptions);
    return group;
  };
  const dispose = () => cluster.close();
  return { client, cluster, fill, positions, rides, seen, work, [Symbol.asyncDispose]: dispose };
}
