import { connect } from "#dist/index.js";
import type { TailPart, TailTask } from "./tail-reader.ts";

/**
 * Reads one node's records up to `end` as a user of the client library does, in arrays. Prints a
 * line; `bytes` are those of the values. usage: decoded-reader JSON
 */
const { address, end } = JSON.parse(process.argv[2] ?? "{}") as TailTask;
await using client = await connect({ endpoints: [address] });
const startedMs = performance.now();
const cpu = process.cpuUsage();
let bytes = 0;
for await (const records of client.tail({ to: end, consistency: "local" }).batches()) {
  for (const { value } of records) bytes += value?.length ?? 0;
}
const { user, system } = process.cpuUsage(cpu);
const seconds = (performance.now() - startedMs) / 1000;
const part: TailPart = { bytes, seconds, cpuSeconds: (user + system) / 1e6, lag: 0 };
console.log(JSON.stringify(part));
