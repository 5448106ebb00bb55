import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import fs from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { FatalError } from "../../src/common/errors.ts";
import { open } from "../../src/embedding/open.ts";
import { connect, type Log } from "../../src/index.ts";
import { LocalLog } from "../../src/node/local-log.ts";
import { LogNode } from "../../src/node/node.ts";
import { Truncation } from "../../src/replica/truncation/truncation.ts";
import { DirectorySpace } from "../../src/storage/disk/reserve.ts";
import { NodeJournal } from "../../src/storage/journal/node-journal.ts";
import { LostFiles } from "../../src/server/lost-files.ts";
import { TestAuthority } from "../support/certificates.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

let root: string;
let folder: string;
beforeEach(() => {
  root = temporaryFolder();
  folder = join(root, "orders");
});
afterEach(() => {
  vi.restoreAllMocks();
});

async function valuesOf(log: Log) {
  const values = [];
  for await (const { value } of log.tail({ from: "start", to: "end" })) values.push(String(value));
  return values;
}

function pretendLowDisk() {
  vi.spyOn(DirectorySpace.prototype, "check").mockResolvedValue({ freeBytes: 8 << 20, low: true });
}

describe("open()", () => {
  it("continues the log of the folder, even for a client that never retries", async () => {
    for (const [offset, place] of [folder, pathToFileURL(folder)].entries()) {
      await using log = await open(place, { retry: false });
      expect(await log.producer().append({ value: `order ${offset}` })).toMatchObject({ offset });
      expect(await valuesOf(log)).toHaveLength(offset + 1);
    }
  });

  it("says who has a folder that is open, and leaves that one working", async () => {
    await using log = await open(folder);
    await expect(open(folder)).rejects.toThrow(`in use by process ${process.pid}; that is this`);
    expect(await log.producer().append({ value: "a" })).toMatchObject({ offset: 0 });
  });

  it.each([
    [{ setings: {} }, 'no option "setings"'],
    [{ settings: { segmentByte: 1 } }, "no setting segmentByte"],
    [{ lockTimeout: 5 }, 'Did you mean "lockTimeoutMs"?'],
    [{ timeoutMs: 5 }, 'Did you mean "lockTimeoutMs"?'],
    [{ lockTimeoutMs: "5" }, 'lockTimeoutMs is the string "5"'],
    [{ lockTimeoutMs: -1 }, "lockTimeoutMs is -1"],
    [{ lockTimeoutMs: Number.NaN }, "lockTimeoutMs is NaN"],
    [{ settings: "small" }, "settings is a string"],
    [{ config: { "log.segment.byte": "1MiB" } }, "log.segment.byte"],
    [{ config: { log: { "segment.bytes": "1MiB" } } }, '"log"'],
    [{ config: { "cluster.join": "127.0.0.1:1" } }, "chooses cluster.join itself"],
    [{ config: { "node.data_dir": "other" } }, "chooses node.data_dir itself"],
  ])("refuses %j before it creates anything", async (options, text) => {
    await expect(open(folder, options as never)).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining(text),
    });
    expect(readdirSync(root)).toEqual([]);
  });

  it("leaves a folder with other files as it is", async () => {
    mkdirSync(folder);
    writeFileSync(join(folder, "notes.txt"), "mine");
    await expect(open(folder)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(readdirSync(folder)).toEqual(["notes.txt"]);
    expect(readFileSync(join(folder, "notes.txt"), "utf8")).toBe("mine");
  });

  it("releases the folder after a setting was refused", async () => {
    await expect(open(folder, { settings: { segmentBytes: 1 } })).rejects.toThrow("segment");
    await using log = await open(folder);
    expect(await valuesOf(log)).toEqual([]);
  });

  it("applies the given settings, and keeps the other stored ones", async () => {
    await (await open(folder, { settings: { segmentBytes: 1 << 20, retentionMs: 5e8 } })).close();
    await using log = await open(folder, { settings: { retentionMs: null } });
    expect(await log.admin.settings()).toMatchObject({ segmentBytes: 1 << 20, retentionMs: null });
  });

  it("deletes nothing by a stored limit that its settings lift", async () => {
    const check = vi.spyOn(Truncation.prototype, "checkRetention").mockReturnValue();
    {
      await using log = await open(folder, {
        settings: { retentionBytes: 65_536, segmentBytes: 65_536 },
      });
      const producer = log.producer();
      for (let i = 0; i < 6; i++) await producer.append({ value: "x".repeat(40_000) });
    }

    // As with many logs, the node becomes ready only after it has checked the retention.
    check.mockReset();
    vi.spyOn(LogNode.prototype, "whyNotReady").mockImplementation(() =>
      check.mock.calls.length < 3 ? "opening" : undefined,
    );
    await using log = await open(folder, { settings: { retentionBytes: null } });
    expect(await valuesOf(log)).toHaveLength(6);

    await log.admin.changeSettings(
      { retentionBytes: 65_536, segmentBytes: 65_536 },
      { confirmDeletion: true },
    );
    await eventually("retention", async () => (await log.offsets()).logStartOffset > 0);
  });

  it("warns only of a configured default that the stored log does not follow", async () => {
    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    for (const size of ["1MiB", "1MiB", "2MiB"]) {
      expect(stderr).not.toHaveBeenCalled();
      await (await open(folder, { config: { "log.segment.bytes": size } })).close();
    }
    expect(stderr).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("keeps 1048576"));
  });

  it("refuses to begin a log on a nearly full disk, and begins it once there is room", async () => {
    pretendLowDisk();
    await expect(open(folder)).rejects.toMatchObject({ code: "STORAGE_FULL" });

    vi.restoreAllMocks();
    await using log = await open(folder);
    expect(await log.producer().append({ value: "a" })).toMatchObject({ offset: 0 });
  });

  it("opens existing logs on a nearly full disk, even if the default log is empty", async () => {
    {
      await using client = await open(folder);
      await (await client.logs.create("named")).producer().append({ value: "a" });
    }

    pretendLowDisk();
    await using client = await open(folder, { settings: { retentionMs: 5e8 } });
    expect(await valuesOf(client.log("named"))).toEqual(["a"]);
  });

  it("frees its reserve on a full disk before the log needs room", async () => {
    await (await open(folder)).close();
    expect(readdirSync(folder)).toContain("RESERVE");

    vi.spyOn(fs, "statfs").mockResolvedValue({ ...(await fs.statfs(root)), bavail: 0, bfree: 0 });
    const start = vi.spyOn(LocalLog.prototype, "start");
    start.mockImplementationOnce(function (this: LocalLog) {
      expect(readdirSync(folder)).not.toContain("RESERVE");
      return this.start();
    });
    await (await open(folder)).close();
    expect(start).toHaveBeenCalled();
  });

  it("does not take the settings of an unfinished replay for the stored ones", async () => {
    {
      await using log = await open(folder);
      await log.producer().append({ value: "intact" });
      await log.admin.changeSettings({ retentionMs: 5e8 });
    }
    const segment = join(folder, "log", `${"0".repeat(20)}.log`);
    writeFileSync(segment, readFileSync(segment, "latin1").replace("intact", "broken"), "latin1");

    await expect(open(folder, { settings: { retentionMs: null } })).rejects.toMatchObject({
      code: "CORRUPT",
    });
  });

  it("warns that close() destroys the last copy of a deleted folder", async () => {
    await using log = await open(folder);
    await log.producer().append({ value: "a" });
    rmSync(folder, { recursive: true, maxRetries: 5 });

    await expect(log.admin.roll()).rejects.toThrow("ENOENT");
    await expect(log.offsets()).rejects.toMatchObject({
      hint: expect.stringContaining("last copy"),
    });
  });

  it("reports a disk that fails during close() as a LogError, and frees the folder", async () => {
    const log = await open(folder);
    const close = vi.spyOn(NodeJournal.prototype, "close");
    close.mockImplementationOnce(async function (this: NodeJournal) {
      await this.close();
      throw new FatalError("io", "cannot sync");
    });
    const endWatch = vi.spyOn(LostFiles.prototype, "close");
    await expect(log.close()).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect(endWatch).toHaveBeenCalled();
    await (await open(folder)).close();
  });

  it("notes a compaction strategy for a log that does not compact", async () => {
    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    await (await open(folder, { settings: { compactionStrategy: "time-window" } })).close();
    expect(stderr).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("cleanup.policy"));
  });

  it("acknowledges no append to a log that it has just deleted", async () => {
    await using client = await open(folder);
    for (const name of ["a", "b", "c"]) {
      const producer = (await client.logs.create(name)).producer();
      await producer.append({ value: "early" });
      await client.logs.delete(name);
      await expect(producer.append({ value: "late" })).rejects.toMatchObject({
        code: "LOG_NOT_FOUND",
      });
    }
  });

  it("lets an append finish while the program asks in a loop", async () => {
    await using log = await open(folder);
    const appended = log.producer().append({ value: "a" });
    while ((await log.offsets()).highWatermark === 0);
    expect(await appended).toMatchObject({ offset: 0 });
  });

  it("serves other clients over TLS on request, and needs no certificate itself", async () => {
    using authority = await TestAuthority.create(join(root, "certs"));
    const { ca, cert, key } = await authority.files("balsa:node:n1");
    const endpoints = `127.0.0.1:${(await freePorts(1))[0]}`;
    const config = { "listen.client": endpoints, "tls.ca": ca, "tls.cert": cert, "tls.key": key };
    await using log = await open(folder, { config });
    await log.producer().append({ value: "a" });

    await using other = await connect({
      endpoints,
      tls: await authority.files("balsa:client:admin"),
    });
    expect(await valuesOf(other)).toEqual(["a"]);
  });

  it("serves HTTP without a client port", async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    await using log = await open(folder, { config: { "listen.http": address } });
    await log.producer().append({ value: "a" });
    expect(await (await fetch(`http://${address}/metrics`)).text()).toMatch(
      /^balsa_append_records_total 1$/m,
    );
  });
});
