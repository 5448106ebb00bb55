/** Appends through the bare pipeline; prints one LoadResult. usage: ceiling-load PORT LOAD_JSON */
import { type Acks, connectPipeline, type Request } from "./ceiling-proto.ts";
import { type Load, LoadMeter } from "./load.ts";

/** Balsa's client puts waiting appends into one message, up to this size. */
const MESSAGE_BYTES = 1 << 20;

const [port = "", json = "{}"] = process.argv.slice(2);
const load = JSON.parse(json) as Load;
const meter = new LoadMeter(load);
const stream = connectPipeline(Number(port)).Append();
const data = Buffer.alloc(load.recordsPerAppend * load.recordBytes, "a");
const appendsPerMessage = Math.floor(MESSAGE_BYTES / data.length);
const waiting = new Map<number, number>();
let nextId = 0;
let allSent = false;

/** Sends an append for each time at which one was due, in as few messages as possible. */
function send(due: readonly number[]): void {
  for (let at = 0; at < due.length; at += appendsPerMessage) {
    const requests: Request[] = [];
    for (const dueMs of due.slice(at, at + appendsPerMessage)) {
      waiting.set(nextId, dueMs);
      requests.push({ id: nextId++, data });
    }
    stream.write({ requests });
  }
}

function sendNow(appends: number): void {
  send(Array.from({ length: appends }, () => performance.now()));
}

stream.on("data", ({ ids }: Acks) => {
  for (const id of ids) {
    meter.acknowledged(waiting.get(id) ?? 0);
    waiting.delete(id);
  }
  if (load.perSecond === undefined) {
    allSent = meter.ended;
    if (!allSent) sendNow(ids.length);
  }
  endWhenDone();
});

function endWhenDone(): void {
  if (!allSent || waiting.size > 0) return;
  console.log(JSON.stringify(meter.result()));
  process.exit(0);
}

if (load.perSecond === undefined) sendNow(load.inFlight);
else {
  await meter.sendOnTime(load.perSecond, send);
  allSent = true;
  endWhenDone();
}
