import { Server, ServerCredentials } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { NodeConnections } from "../../../src/wire/grpc/calls.ts";
import { callStream } from "../../../src/wire/grpc/grpc-channel.ts";
import type { TailResponse } from "../../../src/wire/messages/log-messages.ts";
import { logService } from "../../../src/wire/protos.ts";
import { endStream } from "../../../src/wire/status.ts";

/** More than the stream of grpc-js holds for its reader. */
const MESSAGES = 100;

let server: Server;
let connections: NodeConnections;

beforeEach(() => {
  server = new Server();
  connections = new NodeConnections();
});

afterEach(() => {
  connections.close();
  server.forceShutdown();
});

/** Serves `Tail` as `answer` does; resolves with a connection to it. */
async function serveTail(answer: (call: TailCall) => void) {
  const { Tail } = logService();
  server.addService({ Tail }, { Tail: answer });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  return connections.get(`127.0.0.1:${port}`);
}

type TailCall = Parameters<typeof endStream>[0] & {
  write(message: Partial<TailResponse>): unknown;
};

describe("A stream that the node ends with an error", () => {
  it("gives a slow reader every message before the error", async () => {
    const client = await serveTail((call) => {
      for (let nextOffset = 1; nextOffset <= MESSAGES; nextOffset++) {
        call.write({ nextOffset, records: [] });
      }
      endStream(call, new LogError("OFFSET_TRIMMED", "gone: é", { logStartOffset: 200 }));
    });

    const range = { fromOffset: 0, rawFrames: true, maxBytes: 0, minHighWatermark: undefined };
    const request = { ...range, consistency: "CONSISTENCY_LOCAL" } as const;
    const seen: number[] = [];
    const reading = async () => {
      const { signal } = new AbortController();
      for await (const { nextOffset } of callStream(client, logService().Tail, request, signal)) {
        seen.push(nextOffset);
        await new Promise((resolve) => setImmediate(resolve));
      }
    };

    await expect(reading()).rejects.toMatchObject({
      code: "OFFSET_TRIMMED",
      message: "gone: é",
      logStartOffset: 200,
      outcome: "failed",
    });
    expect(seen).toEqual(Array.from({ length: MESSAGES }, (_, i) => i + 1));
  });
});
