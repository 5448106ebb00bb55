import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { open } from "../../src/embedding/open.ts";
import type { Log } from "../../src/index.ts";
import { balsa } from "../cli/run-balsa.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

/** Names of a user's files. Most of them resemble a name that Balsa uses. */
const NAMES = ["orders.key", "notes.tmp", "app.log", "incoming.csv", "mending.txt", "1.part"];

let root: string;
let data: string;
beforeEach(() => {
  root = temporaryFolder();
  data = join(root, "data");
});

/** Writes a file whose content is its own path. */
function plant(path: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, path);
  return path;
}

function plantEverywhere(top: string): string[] {
  const folders = readdirSync(top, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => join(entry.parentPath, entry.name));
  return [top, ...folders].flatMap((folder) => NAMES.map((name) => plant(join(folder, name))));
}

function filesIn(top: string): string[] {
  return readdirSync(top, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

function changedOf(planted: readonly string[]): string[] {
  const present = filesIn(root);
  return planted.filter((path) => !present.includes(path) || readFileSync(path, "utf8") !== path);
}

async function fill(log: Log): Promise<void> {
  const producer = log.producer();
  for (const key of ["a", "b", "a"]) {
    await producer.append({ key, value: "x".repeat(100) });
    await log.admin.roll();
  }
  await log.admin.triggerSnapshot();
}

describe("a user's files", () => {
  it("stay unchanged in every folder, whatever is deleted around them", async () => {
    const endpoints = `127.0.0.1:${(await freePorts(1))[0]}`;
    const [remote, backups] = [join(root, "remote"), join(root, "backups")];
    const config = { "remote.storage.location": remote, "listen.client": endpoints };
    const run = async (...words: string[]) => expect(await balsa(words)).toMatchObject({ code: 0 });
    const backUp = () => run("backup", "create", backups, "--endpoints", endpoints);
    mkdirSync(remote);
    mkdirSync(join(data, "remote-cache"), { recursive: true });

    await using log = await open(data, { config });
    await log.admin.changeSettings({ keyIndex: true, remoteStorageEnable: true });
    const compacted = await log.logs.create("compacted", { cleanupPolicy: "compact" });
    const tiered = await log.logs.create("tiered", { remoteStorageEnable: true });
    for (const each of [log, compacted, tiered]) await fill(each);
    await backUp();
    await eventually("the uploads", () => filesIn(remote).length > 5);

    mkdirSync(join(data, "keys"), { recursive: true });
    let planted = plantEverywhere(root);
    const ours = (folder: string) => filesIn(folder).filter((path) => !planted.includes(path));
    const unfinished = plant(join(data, "keys", `${"0".repeat(20)}-9.keys.tmp`));

    for (const each of [log, compacted]) await fill(each);
    await log.admin.trim(4);
    await log.admin.changeSettings({ keyIndex: false });
    for (const name of ["compacted", "tiered"]) await log.logs.delete(name);
    await backUp();
    await run("backup", "prune", backups, "--keep", "1");
    expect((await balsa(["restore", backups, "--data-dir", data, "--nodes", "log"])).code).toBe(3);
    await eventually("the deletion of the logs", () => ours(join(data, "logs")).length === 0);
    await eventually("the deletion of the index", () => ours(join(data, "keys")).length === 0);
    await log.close();

    expect(existsSync(unfinished)).toBe(false);
    await expect(open(data, { config })).rejects.toThrow("not a file of this log");
    expect(changedOf(planted)).toEqual([]);

    // A start refuses foreign files among the segments, and cleans up around all others.
    for (const name of NAMES) rmSync(join(data, "log", name));
    planted = planted.filter((path) => dirname(path) !== join(data, "log"));
    const block = plant(join(data, "remote-cache", "7"));
    await using again = await open(data, { config });

    expect(await again.producer().append({ value: "b" })).toMatchObject({ offset: 6 });
    expect(existsSync(block)).toBe(false);
    expect(changedOf(planted)).toEqual([]);
  }, 30_000);

  const USERS = ["keys/orders.key", "state-machine/state.db"];
  it.each(USERS)("stay unchanged by a wipe, which deletes nothing: %s", async (name) => {
    await (await open(data)).close();
    writeFileSync(join(root, "Procfile"), "n1: balsa start --node-id n1 --data-dir data\n");
    plant(join(data, name));
    const before = filesIn(data);
    const wipe = () => balsa(["cluster", "wipe", "--yes"], { cwd: root });

    expect((await wipe()).stderr).toMatch(/(orders\.key|state-machine) is not Balsa's/);
    expect(filesIn(data)).toEqual(before);

    rmSync(dirname(join(data, name)), { recursive: true });
    expect((await wipe()).code).toBe(0);
  });

  it.each([
    ["orders.key", ["certs", "create", "--client", "orders", "--dir", "."], "exists already"],
    [
      "kept/n1.yaml",
      ["chaos", "run", "disks", "--own", "--keep", "kept"],
      "is not from an earlier run",
    ],
  ])("are not replaced: %s", async (name, args, refusal) => {
    const planted = [plant(join(root, name))];

    expect((await balsa(args, { cwd: root })).stderr).toContain(refusal);

    expect(changedOf(planted)).toEqual([]);
  });
});

describe("certs create", () => {
  it("replaces its own key after the certificate was deleted, but no other key", async () => {
    const create = (name: string) =>
      balsa(["certs", "create", "--client", name, "--dir", "."], { cwd: root });
    await create("alice");
    rmSync(join(root, "alice.crt"));
    const planted = [plant(join(root, "orders.key"))];

    expect(await create("alice")).toMatchObject({ code: 0 });
    expect(await create("orders")).toMatchObject({ code: 3 });

    expect(changedOf(planted)).toEqual([]);
  });
});

describe("a first start", () => {
  it.each([
    "journal",
    "RESERVE",
    "LOCK.txt",
    "remote-cache/a",
    "remote-cache/1",
    "logs/app.log",
    "keys",
    "log",
  ])("refuses a folder that has only the user's %s", async (name) => {
    const planted = [plant(join(data, name))];

    await expect(open(data)).rejects.toThrow(`${name} is not Balsa's`);

    expect(filesIn(data).filter((path) => !path.endsWith("LOCK"))).toEqual(planted);
    expect(changedOf(planted)).toEqual([]);
  });

  it("leaves the LOCK of another program's folder alone", async () => {
    const planted = ["CURRENT", "LOCK"].map((name) => plant(join(data, name)));

    await expect(open(data)).rejects.toThrow("CURRENT is not Balsa's");

    expect(changedOf(planted)).toEqual([]);
  });

  it.each(["log", "logs", "snapshots"])(
    "gives no identity to a folder whose %s is a link to an unmounted disk",
    async (name) => {
      mkdirSync(data);
      symlinkSync(join(root, "unmounted"), join(data, name));

      const refusal = await open(data).then((log) => log.close(), String);

      expect(readdirSync(data)).toEqual([name]);
      expect(refusal).toContain(data);
    },
  );

  it.each(["log", "log/lost+found", "logs", "snapshots"])(
    "accepts the mount point %s",
    async (name) => {
      mkdirSync(join(data, name), { recursive: true });

      for (const offset of [0, 1]) {
        await using log = await open(data);
        expect(await log.producer().append({ value: "a" })).toMatchObject({ offset });
      }
    },
  );
});
