import { beforeAll, describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { firstOffsetOf } from "../../../src/backups/restore/best-copy.ts";
import { pruneBackups } from "../../../src/backups/restore/prune-backups.ts";
import { planRestore } from "../../../src/backups/restore/restore-plan.ts";
import { faultsOf } from "../../../src/backups/restore/verify-backup.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import {
  type Backup,
  type BackupFile,
  listBackups,
  storedPath,
  writeBackup,
} from "../../../src/storage/backup/backup-folder.ts";
import type { BackupSource, BackupSources } from "../../../src/storage/backup/copy-log.ts";
import { createBackup } from "../../../src/backups/create-backup.ts";
import type { RestorePoint } from "../../../src/storage/backup/restore-log.ts";
import { backUp, FOLDER } from "../../storage/support/backup-bench.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

/** A log of 30 keys in several files. */
async function logWith(cleanupPolicy: "compact" | "delete") {
  const cluster = await new SmallCluster(1, {}, { nodes: 1, founders: 1 }).startFounders();
  const named = await cluster.createLog("keys", { cleanupPolicy, minCleanableDirtyRatio: 0 });
  const log = await cluster.leaderOf(named);
  const { fileServer, maintenance } = log.replica();
  const settled = async <T>(work: Promise<T>): Promise<T> => {
    const result = await cluster.result(work);
    await cluster.simulation.runFor(3000);
    return result;
  };
  const put = (key: number) => cluster.on(named).append(`k${key}`, "x".repeat(500));
  const rewrite = async (): Promise<void> => {
    for (let key = 0; key < 30; key++) await put(key);
    await settled(maintenance.triggerSnapshot());
  };
  await rewrite();
  return {
    simulation: cluster.simulation,
    put,
    rewrite,
    trim: (offset: number) => settled(maintenance.trim(Offset(offset))),
    roll: async (): Promise<BackupSource> => ({
      nodeId: "n1",
      rolledAt: await settled(maintenance.roll(true)),
      logStartOffset: async () => log.status().logStartOffset,
      segments: async () => log.status().segments,
      read: (...at) => cluster.result(fileServer.read(...at)),
    }),
  };
}

function withManifest(source: BackupSource, read: BackupSource["read"]): BackupSource {
  return {
    ...source,
    read: (file, at) => (file.kind === "manifest" ? read(file, at) : source.read(file, at)),
  };
}

class Folder {
  readonly disk = new SimDisk();
  readonly place = { fileSystem: this.disk.mount(), folder: FOLDER };

  async create(...sources: BackupSources): Promise<Backup> {
    return (await backUp(this.place.fileSystem, sources)) as Backup;
  }

  /** Makes a backup as 0.4.0 did if it got no manifest. It never asked where the log begins. */
  async createUnchecked(source: BackupSource): Promise<Backup> {
    const blind = withManifest(source, async () => undefined);
    const created = await this.create({ ...blind, logStartOffset: async () => 30 });
    const backup = { ...created, logStartOffset: undefined };
    await writeBackup(this.place.fileSystem, FOLDER, backup);
    return backup;
  }

  async plan(to?: RestorePoint) {
    const { backups } = await listBackups(this.place.fileSystem, FOLDER);
    const [log] = (await planRestore({ ...this.place, backups, to })).logs;
    return { first: firstOffsetOf(log), missing: log.missing, fails: log.corruption !== undefined };
  }

  async prune(): Promise<readonly Backup[]> {
    return (await pruneBackups(this.place.fileSystem, FOLDER, (all) => all.slice(-1))).backups;
  }

  corrupt({ files }: Backup, kind: BackupFile["kind"]): void {
    this.disk.flip(storedPath(FOLDER, files.find((file) => file.kind === kind) as BackupFile), 40);
  }
}

const WHOLE = { first: 0, missing: [], fails: false };
const ALL_KEYS = "the records from offset 0 to 29";

describe("a backup of a compacted log", () => {
  let source: BackupSource;
  beforeAll(async () => {
    source = await (await logWith("compact")).roll();
  });

  it.each<[string, BackupSource["read"]]>([
    ["withheld", async () => undefined],
    ["corrupt", async () => ({ totalBytes: 9, bytes: new Uint8Array(9) })],
    ["late", () => Promise.reject(new LogError("TIMEOUT", "no answer"))],
  ])("fails if the manifest is %s, unless another node has the log", async (_, read) => {
    const folder = new Folder();
    await expect(folder.create(withManifest(source, read))).rejects.toThrow(ALL_KEYS);
    const backup = await folder.create(withManifest(source, read), { ...source, nodeId: "n2" });
    expect([backup.nodeId, await folder.plan()]).toEqual(["n2", WHOLE]);
  });

  it("fails if the node lists no segments, or has not reached the roll", async () => {
    const starting = { ...source, segments: async () => [] };
    await expect(new Folder().create(starting)).rejects.toThrow("does not provide the segments");
    await expect(new Folder().create({ ...source, rolledAt: 1000 })).rejects.toThrow("to 999");
  });

  it("names a default log of which nothing is sealed", async () => {
    const active = (await source.segments())
      .slice(-1)
      .map((one) => ({ ...one, firstIndex: LogIndex(1) }));
    const empty = {
      ...withManifest(source, async () => undefined),
      rolledAt: 1,
      segments: async () => active,
    };
    const logs = [
      { sources: async () => [empty] as const },
      { logRef: { id: "1-00000000", name: "keys" }, sources: async () => [source] as const },
    ];
    const options = { clusterId: "c1", clusterVersion: 7, wallMs: 1, notes: [] };
    const backup = await createBackup({ ...new Folder().place, ...options, logs });
    expect(backup?.missing).toMatchObject([{ name: "default" }]);
  });

  it("is known as incomplete if 0.4.0 left the keys out, and the next one has them", async () => {
    const folder = new Folder();
    const old = await folder.createUnchecked(source);
    const missing = [expect.stringContaining(ALL_KEYS)];
    expect(await faultsOf(folder.place, old)).toEqual(missing);
    expect(await folder.plan()).toEqual({ first: 30, missing, fails: true });
    expect(await faultsOf(folder.place, await folder.create(source))).toEqual([]);
    expect([await folder.prune(), await folder.plan()]).toEqual([[old], WHOLE]);
  });

  it("is not pruned while the newer ones are incomplete", async () => {
    const folder = new Folder();
    const first = await folder.create(source);
    await folder.create(source);
    const third = await folder.createUnchecked(source);
    await folder.createUnchecked(source);
    expect([await folder.prune(), await folder.plan()]).toEqual([[first, third], WHOLE]);
  });

  it("copies a file again that has become corrupt in the folder", async () => {
    const folder = new Folder();
    folder.corrupt(await folder.create(source), "compacted");
    expect(await faultsOf(folder.place, await folder.create(source))).toEqual([]);
  });
});

describe("a slow backup of a compacted log", () => {
  /** Makes a backup, and runs `meanwhile` after every third piece of a compacted file. */
  async function backUpBeside(source: BackupSource, meanwhile: () => Promise<unknown>) {
    const folder = new Folder();
    let [pieces, sent] = [0, 0];
    const read: BackupSource["read"] = async (file, at) => {
      const piece = await source.read(file, at);
      if (file.kind !== "compacted" || piece === undefined) return piece;
      sent += piece.bytes.length;
      if (pieces++ % 3 === 0) await meanwhile();
      return piece;
    };
    const { files } = await folder.create({ ...source, read });
    const compacted = files.filter(({ kind }) => kind === "compacted");
    expect(compacted.length).toBeGreaterThan(3);
    const wasted = compacted.reduce((rest, { bytes }) => rest - bytes, sent);
    return { wasted, ...(await folder.plan()) };
  }

  it("copies each file once, although compactions replace them all", async () => {
    const log = await logWith("compact");
    await log.put(0);
    expect(await backUpBeside(await log.roll(), log.rewrite)).toEqual({ ...WHOLE, wasted: 0 });
  });

  it("continues after the node has stopped keeping the files for it", async () => {
    const log = await logWith("compact");
    const pause = () => log.simulation.runFor(31_000);
    expect(await backUpBeside(await log.roll(), pause)).toEqual({ ...WHOLE, wasted: 0 });
  });
});

describe("a log whose clock was set back between two backups", () => {
  it("has one history, although its timestamps fall", async () => {
    const [log, folder] = [await logWith("compact"), new Folder()];
    const first = await folder.create(await log.roll());
    for (const host of log.simulation.hosts) host.wallSkewMs -= 86_400_000;
    await log.simulation.runFor(15_000);
    await log.rewrite();
    const second = await folder.create(await log.roll());
    expect(second.start.timestamp).toBeLessThan(first.end.timestamp);
    expect(await folder.prune()).toEqual([first]);
  });
});

describe("a trim", () => {
  async function trimmedBetweenBackups() {
    const [log, folder] = [await logWith("compact"), new Folder()];
    const before = await folder.create(await log.roll());
    await log.trim(20);
    const after = await folder.create(await log.roll());
    return { folder, before, after, to: { timestamp: before.end.timestamp + 1 } };
  }

  it("of a compacted log is undone with an older backup, or its records are named", async () => {
    const { folder, before, to } = await trimmedBetweenBackups();
    expect(await folder.plan(to)).toEqual(WHOLE);
    const missing = [expect.stringContaining("the records from offset 0 to 19")];
    folder.corrupt(before, "compacted");
    expect(await folder.plan(to)).toEqual({ first: 20, missing, fails: true });
    await folder.prune();
    expect(await folder.plan(to)).toEqual({ first: 20, missing, fails: false });
  });

  it("does not let a corrupt backup replace the one before it", async () => {
    const { folder, after } = await trimmedBetweenBackups();
    folder.corrupt(after, "manifest");
    expect(await folder.prune()).toEqual([]);
  });

  it("may leave a remote segment before a gap, which a backup does not need", async () => {
    const [log, folder] = [await logWith("delete"), new Folder()];
    await log.trim(20);
    const source = await log.roll();
    const left = {
      state: "remote",
      firstIndex: LogIndex(1),
      lastIndex: LogIndex(2),
      bytes: 1,
    } as const;
    await folder.create({ ...source, segments: async () => [left, ...(await source.segments())] });
    expect(await folder.plan()).toEqual({ ...WHOLE, first: 20 });
  });

  it("during a backup does not make that backup incomplete", async () => {
    const [log, folder] = [await logWith("delete"), new Folder()];
    const source = await log.roll();
    await log.trim(20);
    for (const backup of [await folder.create(source), await folder.createUnchecked(source)]) {
      expect(backup.start.offset).toBeGreaterThan(0);
      expect(await faultsOf(folder.place, backup)).toEqual([]);
    }
  });
});
