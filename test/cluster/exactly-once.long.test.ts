import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { beforeAll, describe, expect, it } from "vitest";
import { codecs, connect } from "../../src/index.ts";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { CrashingProgram } from "../support/crashing-program.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const BALSA = "dist/bin/balsa.js";
const BILLING = "dist/examples/4-group.js";
const ORDERS = Array.from({ length: 400 }, (_, at) => `order ${at}`);

beforeAll(async () => {
  const words = ["-p", "docs/examples", "--noCheck"];
  await promisify(execFile)("node_modules/.bin/tsc", words, { cwd: ROOT });
});

describe("Programs that are killed and started again, while leaders are killed", () => {
  it("write every order once, and one bill for each", async () => {
    await using cluster = await ProcessCluster.start({ segmentBytes: "64KiB" });
    await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    const start = (...words: readonly string[]) => new CrashingProgram(words, cluster.endpoints);
    const numbered = ["--producer", "shop", "--sequence", "0"];
    const patient = ["--timeout", "20m", "--rate", "100", "-k", "order"];
    await using shop = start(BALSA, "append", ...numbered, ...patient, ...ORDERS);
    await using first = start(BILLING);
    await using second = start(BILLING);
    await using third = start(BILLING);
    const billing = [first, second, third];

    const orders: (string | null)[] = [];
    const bills: (string | null)[] = [];
    const reading = (async () => {
      for await (const { key, value } of client.tail({ codec: codecs.text })) {
        if (key === "order") orders.push(value);
        if (key === "bill") bills.push(value);
        if (key === "stop") break;
      }
    })();
    const progress = async () => {
      const before = bills.length;
      await eventually("more bills", () => bills.length >= Math.min(before + 25, ORDERS.length));
    };

    for (const program of billing) {
      await progress();
      await program.crash();
      await shop.crash();
      const leader = await cluster.waitForLeader();
      await cluster.kill(leader);
      await progress();
      cluster.start(leader);
    }
    // A paused member keeps its connection. Another one takes over, and fences it.
    for (const program of billing) {
      program.pause();
      await progress();
      program.resume();
    }
    await eventually("all orders are billed", () => bills.length >= ORDERS.length);
    await client.producer().append({ key: "stop", value: "" });
    await reading;
    expect(orders).toEqual(ORDERS);
    expect(bills).toEqual(ORDERS.map((order) => `bill of ${order}`));
  });
});
