import { describe, expect, it } from "vitest";
import { open } from "../../../src/embedding/open.ts";
import type { LogSettings } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const DAY_MS = 86_400_000;
const REFUSAL = {
  code: "INVALID_ARGUMENT",
  message: expect.stringContaining("would at once delete"),
  hint: expect.stringContaining("confirmDeletion: true"),
};

/** A topic whose only record is in its last partition. */
async function start() {
  const cluster = await createTestCluster(3, { seed: 1 });
  const client = await cluster.connect();
  const { admin } = await client.logs.create("orders", {}, { partitions: 2 });
  await client.log("orders@1").producer().append({ key: "a", value: "1" });
  return { admin, client, cluster };
}

describe("A change of settings", () => {
  it.each<Partial<LogSettings>>([{ retentionMs: 7 }, { cleanupPolicy: "compact" }])(
    "to %j needs a confirmation if any partition has records",
    async (changes) => {
      const { admin } = await start();
      const before = await admin.settings();

      await expect(admin.changeSettings(changes)).rejects.toMatchObject(REFUSAL);
      expect(await admin.settings()).toEqual(before);
      expect(await admin.changeSettings(changes, { confirmDeletion: true })).toMatchObject(changes);
    },
  );

  it("needs none if it deletes nothing now, or repeats a limit", async () => {
    const { admin, client, cluster } = await start();
    await client.admin.changeSettings({ retentionMs: 7 });
    await admin.changeSettings({ retentionMs: 7 * DAY_MS, retentionBytes: 1 << 30 });
    await admin.changeSettings({ retentionMs: 70_000 });

    await cluster.sleep(15_000);
    expect(await admin.changeSettings({ retentionMs: 70_000 })).toHaveProperty("retentionMs");
    await expect(admin.changeSettings({ retentionMs: 69_000 })).rejects.toMatchObject(REFUSAL);
  });
});

describe("A shorter retention", () => {
  it("needs a confirmation for old records, although a new one shares their segment", async () => {
    const { admin, client, cluster } = await start();
    await cluster.sleep(30_000);
    await client.log("orders@1").producer().append("new");

    await expect(admin.changeSettings({ retentionMs: 86_400 })).rejects.toMatchObject(REFUSAL);
    await admin.changeSettings({ retentionMs: DAY_MS });
  });
});

describe("A trim", () => {
  it("beyond the end deletes nothing, and one to the end deletes all", async () => {
    const log = (await start()).client.log("orders@1");

    await expect(log.admin.trim(2)).rejects.toThrow("the log ends at 1");
    expect(await log.offsets()).toMatchObject({ logStartOffset: 0 });
    expect(await log.admin.trim(1)).toEqual({ logStartOffset: 1 });
  });
});

describe("open()", () => {
  it("refuses settings that delete its records, and keeps the folder as it was", async () => {
    const folder = temporaryFolder();
    const week = { settings: { retentionMs: 7 * DAY_MS } };
    {
      await using log = await open(folder, week);
      await log.producer().append("kept");
    }

    await expect(open(folder, { settings: { retentionMs: 7 } })).rejects.toMatchObject(REFUSAL);
    {
      await using log = await open(folder, week);
      expect(await log.offsets()).toMatchObject({ logStartOffset: 0, highWatermark: 1 });
    }

    await using log = await open(folder, { settings: { retentionMs: 7 }, confirmDeletion: true });
    expect(await log.admin.settings()).toMatchObject({ retentionMs: 7 });
  });
});

describe("an extension", () => {
  it.each([{ cleanupPolicy: "compact", keyRouting: "any" }, {}] as const)(
    "needs a confirmation once a topic with %o has a record",
    async (settings) => {
      const client = await (await createTestCluster(1, { seed: 1 })).connect();
      await client.logs.create("prices", settings);
      await client.logs.extend("prices", 2);
      await client.log("prices@1").producer().append({ key: "a", value: "1" });

      await expect(client.logs.extend("prices", 3)).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        hint: expect.stringContaining("confirmMovedKeys: true"),
      });
      expect((await client.logs.describe("prices")).partitions).toHaveLength(2);
      await client.logs.extend("prices", 3, { confirmMovedKeys: true });
    },
  );
});
