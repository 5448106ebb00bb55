import { once } from "node:events";
import { get, type IncomingMessage, ServerResponse } from "node:http";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { NODE_LIMITS } from "../../../src/common/node-limits.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { startService } from "../../../src/service/server.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { FakeNode } from "../../support/fake-node.ts";
import { turns, until } from "../../support/until.ts";

const MIB = 1 << 20;
/** Each of these bytes takes six in JSON, so a few records fill the buffers of a connection. */
const CONTROLS = Buffer.alloc(1_000_000, 1);

/** Serves a log whose reads return new copies, as those from a disk do. */
async function serve(readerBytes: number, count: number, key?: Buffer, value?: Buffer) {
  const node = new FakeNode("n1");
  node.limits = { ...NODE_LIMITS, readerBytes, reads: 2 };
  node.lead(1);
  const payload = encodeRecordBatch([{ key, value, headers: [] }]);
  for (let at = 0; at < count; at++) {
    await new Promise((done) =>
      node.append({ payload, recordCount: 1, producer: undefined }, done),
    );
  }

  const copies: WeakRef<ArrayBufferLike>[] = [];
  const { reader } = node.replica();
  const read = reader.read.bind(reader);
  reader.read = async (...request) => {
    const answer = await read(...request);
    const copy = Buffer.concat(answer.run.chunks);
    copies.push(new WeakRef(copy.buffer));
    return { ...answer, run: { ...answer.run, chunks: [copy] } };
  };

  const service = await startService({ node, listen: "127.0.0.1:0", version: "test" });
  const http = await startHttp(service.log, "127.0.0.1:0");
  onTestFinished(async () => {
    vi.restoreAllMocks();
    http.connections.closeAll();
    await http.close();
    await service.close();
  });

  const url = `http://${http.address}/records`;
  const open = async (headers = {}) => {
    const request = get(url, { headers, agent: false }).on("error", () => undefined);
    const [response] = await once(request, "response");
    return (response as IncomingMessage).on("error", () => undefined);
  };
  const keptReads = async () => {
    await turns(2);
    globalThis.gc?.();
    return copies.filter((copy) => copy.deref() !== undefined).length;
  };
  return { ...service.log.context, keptReads, open, url };
}

describe("An HTTP reader that stalls", () => {
  it("counts with the text that waits for it", async () => {
    const { open, readers } = await serve(64 * MIB, 4, CONTROLS);

    const response = await open();

    await until(() => readers.used >= 7 * CONTROLS.length);
    response.destroy();
    await until(() => readers.used === 0);
    expect(readers.used).toBe(0);
  });

  it("keeps only a small piece once the node has ended it, and then sees an error", async () => {
    const { keptReads, open } = await serve(2 * MIB, 4, undefined, CONTROLS);
    const heads = vi.spyOn(ServerResponse.prototype, "flushHeaders");
    const responses: IncomingMessage[] = [];
    while (responses.length < 3) responses.push(await open());

    const sockets = (heads.mock.contexts as ServerResponse[]).map(({ socket }) => socket);
    await until(() => sockets.some((socket) => socket?.writableEnded));
    const ended = sockets.filter((socket) => socket?.writableEnded);

    expect(ended[0]?.writableLength).toBeLessThan(65 << 10);
    expect(await keptReads()).toBeLessThanOrEqual(responses.length - ended.length);
    await expect(responses[sockets.indexOf(ended[0])]?.toArray()).rejects.toThrow(/Parse|aborted/);
  });
});

describe("HTTP readers that keep up", () => {
  it("all get their large records, although these exceed the budget together", async () => {
    const value = Buffer.alloc(1_000_000, "x");
    const { url } = await serve(8 * MIB, 2, undefined, value);

    const texts = await Promise.all(
      Array.from({ length: 20 }, async () => (await fetch(url)).text()),
    );

    expect(new Set(texts).size).toBe(1);
    expect(texts[0]?.match(/.+/g)?.map((line) => JSON.parse(line).value.length)).toEqual([
      1e6, 1e6,
    ]);
  });

  it("keep no record in memory while they wait for the next", async () => {
    const { keptReads, open, readers } = await serve(64 * MIB, 1, undefined, CONTROLS);
    let bytes = 0;

    (await open({ accept: "text/event-stream" })).on("data", (chunk) => (bytes += chunk.length));
    await until(() => bytes > 6 * CONTROLS.length && readers.used === 0);

    expect(await keptReads()).toBe(0);
  });
});
