/** Appends through Balsa's client; prints one LoadResult. usage: balsa-load ENDPOINTS LOAD_JSON */
import { connect } from "balsa";
import { type Load, LoadMeter } from "./load.ts";

const [endpoints = "", json = "{}"] = process.argv.slice(2);
const load = JSON.parse(json) as Load;
const { inFlight, recordsPerAppend, recordBytes } = load;
const value = Buffer.alloc(recordBytes, "a");
const records = Array.from({ length: recordsPerAppend }, () => ({ value }));
const ownEntry = { batchRecords: recordsPerAppend, maxInFlight: inFlight };

const client = await connect({ endpoints: endpoints.split(",") });
const producer = client.producer(load.ownEntry === true ? ownEntry : {});

function append(): Promise<unknown> {
  return recordsPerAppend > 1 ? producer.appendBatch(records) : producer.append({ value });
}

// The first append opens the stream and finds the leader; it is not measured.
await append();
const meter = new LoadMeter(load);

async function keepOneInFlight(): Promise<void> {
  while (!meter.ended) {
    const sentMs = performance.now();
    await append();
    meter.acknowledged(sentMs);
  }
}

await Promise.all(Array.from({ length: inFlight }, keepOneInFlight));
console.log(JSON.stringify(meter.result()));
await client.close();
