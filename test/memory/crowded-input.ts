// Inputs that are small on the wire, and ask for very many objects or bytes.
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { MAX_MESSAGE_ELEMENTS, MAX_RECORD_HEADERS } from "../../src/common/limits.ts";
import { joinBatch } from "../../src/wire/records/record-batch.ts";
import { answerOf, appendRequest, RawLogClient } from "../support/raw-log-client.ts";
import type { LimitedCluster } from "./limited-cluster.ts";
import { type Load, readAndWork } from "./loads.ts";

/** Sends the messages with gzip on `calls` calls at once, and waits until all have ended. */
async function sendCompressed(
  cluster: LimitedCluster,
  method: string,
  calls: number,
  messages: readonly Buffer[],
): Promise<void> {
  const framed = messages.flatMap((message) => {
    const [head, packed] = [Buffer.alloc(5, 1), gzipSync(message)];
    head.writeUInt32BE(packed.length, 1);
    return [head, packed];
  });
  const headers = {
    ":method": "POST",
    ":path": `/balsa.log.v1.Log/${method}`,
    "content-type": "application/grpc",
    "grpc-encoding": "gzip",
  };

  const session = connectHttp2(`http://${(await cluster.leader()).client}`);
  const ends = Array.from({ length: calls }, () => {
    const stream = session.request(headers).on("error", () => undefined);
    stream.resume().end(Buffer.concat(framed));
    return new Promise((resolve) => stream.on("close", resolve));
  });
  await Promise.all(ends);
  session.destroy();
  await cluster.client.producer().append("still serving");
}

const emptyElements = (count: number): Buffer => Buffer.alloc(2 * count, Buffer.of(0x12, 0));

const compressedCalls: Load = {
  name: "100 calls at once, each with 5 MB that gzip makes 5 kB",
  nodes: 1,
  run: (cluster) => sendCompressed(cluster, "Append", 100, [Buffer.alloc(5_000_000)]),
};

const compressedLists: Load = {
  name: "5 streams of 50 compressed messages, each with the longest list",
  nodes: 1,
  run: (cluster) =>
    sendCompressed(cluster, "Work", 5, Array(50).fill(emptyElements(MAX_MESSAGE_ELEMENTS))),
};

const longAppends: Load = {
  name: "40 append streams, each with the longest list of empty appends",
  nodes: 1,
  run(cluster) {
    const open = Buffer.of(0x0a, 2, 0x08, 1);
    const messages = [open, emptyElements(MAX_MESSAGE_ELEMENTS)];
    return sendCompressed(cluster, "AppendStream", 40, messages);
  },
};

const emptyLines: Load = {
  name: "500 unfinished HTTP requests with 9999 empty lines each",
  nodes: 1,
  async run(cluster) {
    const [host, port] = (await cluster.leader()).http.split(":");
    const head = `POST /records HTTP/1.1\r\nHost: ${host}:${port}\r\nContent-Length: 10000\r\n\r\n`;
    const sockets = [];
    while (sockets.length < 500) {
      const socket = connectTcp(Number(port), host).on("error", () => undefined);
      socket.write(head + "\n".repeat(9999));
      sockets.push(socket);
      await once(socket, "connect");
    }
    // Nothing tells when the node has read them.
    await sleep(3000);
    await cluster.client.producer().append("still serving");
    for (const socket of sockets) socket.destroy();
  },
};

const mostHeaders: Load = {
  name: "a batch of 4 MB of records with the most headers, read and run as jobs",
  nodes: 1,
  async run(cluster) {
    const bytes = Buffer.alloc(4 * MAX_RECORD_HEADERS, Buffer.of(0x1a, 2, 0x12, 0));
    const count = 1000;
    const batch = Buffer.from(joinBatch(Array.from({ length: count }, () => ({ bytes }))));
    const leader = await cluster.leader();
    using raw = new RawLogClient(leader.client);
    answerOf(await raw.call("Append", appendRequest(batch, count)));
    await readAndWork(cluster, count);
  },
};

export const CROWDED_INPUT = [
  compressedCalls,
  compressedLists,
  longAppends,
  emptyLines,
  mostHeaders,
];
