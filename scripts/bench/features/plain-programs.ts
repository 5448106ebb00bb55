/** The clients that use only a protocol: HTTP, or gRPC with the schemas. */
import { get, type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import type { Client } from "@grpc/grpc-js";
import { inputRecords, randomOffsets } from "./input.ts";
import { BATCH_RECORDS } from "./library-programs.ts";
import { callEach, chunksOf, print, type Program, type Task } from "./task.ts";

function httpGet({ http }: Task, query: string, headers = {}): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    get(`http://${http}/records?${query}`, { headers }, resolve).on("error", reject);
  });
}

/** Sends all of stdin in one request. */
export const httpAppend: Program = async (task) => async () => {
  const headers = { "content-type": "application/x-ndjson" };
  const post = request(`http://${task.http}/records`, { method: "POST", headers });
  const answered = new Promise<IncomingMessage>((resolve) => post.on("response", resolve));
  await pipeline(process.stdin, post);

  const answer = await answered;
  const body = await text(answer);
  if (answer.statusCode !== 200) throw new Error(body);
};

export const httpRead: Program = async (task) => async () =>
  pipeline(await httpGet(task, "from=start"), process.stdout, { end: false });

export const httpEvents: Program = async (task) => async () => {
  const events = await httpGet(task, `to=${task.size}`, { accept: "text/event-stream" });
  await pipeline(events, process.stdout, { end: false });
};

/** Makes a program that looks up random records, and prints them. */
function lookups(
  finder: (task: Task) => Promise<(offset: number, key: string) => Promise<string>>,
): Program {
  return async (task) => {
    const [find, records] = [await finder(task), inputRecords(task.input)];
    const offsets = randomOffsets(task.input, task.size);
    return async () => print(await callEach(offsets, 1, (at) => find(at, records[at]?.key ?? "")));
  };
}

function httpLookups(query: (offset: number, key: string) => string): Program {
  return lookups(async (task) => async (offset, key) => {
    const answer = await text(await httpGet(task, query(offset, key)));
    return answer.trimEnd();
  });
}

export const httpReadOne: Program = httpLookups((offset) => `from=${offset}&limit=1`);
export const httpGetKey: Program = httpLookups((_, key) => `key=${key}&from=newest&limit=1`);

/** The fields of the answers that are used here. */
interface Answer {
  readonly record: { readonly value: Buffer };
  readonly records: readonly Answer["record"][];
}

type Call = (method: "Append" | "Get" | "Read", request: object) => Promise<Answer>;

async function grpcCalls({ checkout, target }: Task): Promise<Call> {
  const { credentials, makeGenericClientConstructor } = await import("@grpc/grpc-js");
  const { loadSync } = await import("@grpc/proto-loader");
  const schema = loadSync(join(checkout, "proto/balsa/log/v1/log.proto"), { longs: Number });
  const Log = makeGenericClientConstructor(schema["balsa.log.v1.Log"] as never, "Log");
  const node: Client = new Log(target?.addresses[0] ?? "", credentials.createInsecure());

  return (method, message) => {
    const call = promisify(Reflect.get(node, method) as () => void) as (message: object) => unknown;
    return call.call(node, message) as Promise<Answer>;
  };
}

export const grpcAppend: Program = async (task) => {
  const call = await grpcCalls(task);
  const batches = chunksOf(inputRecords(task.input), BATCH_RECORDS);
  return () =>
    callEach(batches, 1, (batch) => {
      const records = batch.map(({ key, value }) => ({
        key: Buffer.from(key),
        value: Buffer.from(value),
      }));
      return call("Append", { batch: { records } });
    });
};

export const grpcRead: Program = async (task) => {
  const call = await grpcCalls(task);
  return async () => {
    for (let fromOffset = 0; fromOffset < task.size;) {
      const { records } = await call("Read", { fromOffset });
      print(records.map(({ value }) => value.toString()));
      fromOffset += records.length;
    }
  };
};

export const grpcGet: Program = lookups(async (task) => {
  const call = await grpcCalls(task);
  return async (_, key) => (await call("Get", { key: Buffer.from(key) })).record.value.toString();
});
