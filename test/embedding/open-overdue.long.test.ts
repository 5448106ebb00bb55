import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { systemClock } from "../../src/common/system-platform.ts";
import { open } from "../../src/embedding/open.ts";
import type { Log } from "../../src/index.ts";
import { Replica } from "../../src/replica/replica.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const DAY_MS = 86_400_000;
const A_MONTH = { retentionMs: 30 * DAY_MS };

let folder: string;
beforeEach(async () => {
  folder = temporaryFolder();

  const clock = vi.spyOn(systemClock, "wallMs").mockImplementation(() => Date.now() - 50 * DAY_MS);
  const first = await open(folder, { settings: A_MONTH });
  await first.logs.create("events", A_MONTH);
  await first.producer().append({ value: "old" });
  await first.log("events").producer().append({ value: "old" });
  await first.close();

  clock.mockImplementation(() => Date.now() - DAY_MS);
  await (await open(folder)).close();
  clock.mockRestore();
});
afterEach(() => {
  vi.restoreAllMocks();
});

async function valuesOf(log: Log) {
  const values = [];
  for await (const { value } of log.tail({ from: "start", to: "end" })) values.push(String(value));
  return values;
}

async function valuesInNextRun() {
  await using client = await open(folder);
  return [await valuesOf(client), await valuesOf(client.log("events"))];
}

describe("records that are overdue when open() begins", () => {
  it("stay if the program raises the retention right after it", async () => {
    const client = await open(folder);
    await client.admin.changeSettings({ retentionMs: 365 * DAY_MS });
    await client.log("events").admin.changeSettings({ retentionMs: 365 * DAY_MS });
    await client.close();

    expect(await valuesInNextRun()).toEqual([["old"], ["old"]]);
  });

  it("expire when the program closes the client", async () => {
    const listeners = process.listenerCount("beforeExit");

    await (await open(folder)).close();

    expect(process.listenerCount("beforeExit")).toBe(listeners);
    expect(await valuesInNextRun()).toEqual([[], []]);
  });

  it("expire when a script ends without close()", async () => {
    const script = `import { open } from "balsa/node"; await open(${JSON.stringify(folder)});`;

    await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", script]);

    expect(await valuesInNextRun()).toEqual([[], []]);
  });

  it("expire in a service that goes on running", async () => {
    const start = vi.spyOn(Replica.prototype, "start");
    await using client = await open(folder);
    let passedMs = 0;
    vi.spyOn(systemClock, "wallMs").mockImplementation(() => Date.now() + passedMs);
    vi.spyOn(systemClock, "nowMs").mockImplementation(() => performance.now() + passedMs);

    const valuesLater = () => {
      passedMs += 11_000;
      for (const replica of start.mock.contexts) (replica as Replica).check();
      return valuesOf(client.log("events"));
    };

    await expect.poll(valuesLater, { timeout: 10_000 }).toEqual([]);
  });
});
