import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { LINK_OWNER_FILE } from "../../../src/storage/disk/layout.ts";
import { markDataDirectory } from "../../../src/storage/system/shared-files.ts";

/** With these flags, the mounts of a process are hidden from all others, and end with it. */
const OWN_MOUNTS = process.getuid?.() === 0 ? ["--mount"] : ["--mount", "--map-root-user"];
const canUnshare = spawnSync("unshare", [...OWN_MOUNTS, "true"]).status === 0;

const LOCK = new URL("../../../src/storage/system/lock.ts", import.meta.url).href;
const MOUNT_AND_LOCK = `
  import { execFileSync } from "node:child_process";
  import { lockDirectory } from ${JSON.stringify(LOCK)};
  const { mounts, directories } = JSON.parse(process.argv[1]);
  for (const mount of mounts) execFileSync("mount", ["--bind", ...mount]);
  for (const directory of directories) {
    const released = lockDirectory(directory).then((lock) => lock.release());
    console.log(await released.then(() => "locked", String));
  }`;

/** This script keeps the lock until its process is killed. */
const MOUNT_AND_HOLD = `
  import { execFileSync } from "node:child_process";
  import { lockDirectory } from ${JSON.stringify(LOCK)};
  const { mounts, directory } = JSON.parse(process.argv[1]);
  for (const mount of mounts) execFileSync("mount", ["--bind", ...mount]);
  console.log(await lockDirectory(directory).then(() => "locked", String));
  process.stdin.resume();`;

const NAMED = "logs/1-0123456789abcdef";

let root: string;
let original: string;
let copy: string;
let disk: string;

type Mount = readonly [source: string, target: string];

/** Locks and releases each directory under these mounts, and returns "locked" or the refusal. */
async function tryLocks(mounts: readonly Mount[], ...directories: string[]): Promise<string[]> {
  const script = ["--input-type=module", "-e", MOUNT_AND_LOCK];
  const words = [process.execPath, ...script, JSON.stringify({ mounts, directories })];
  const { stdout } = await promisify(execFile)("unshare", [...OWN_MOUNTS, ...words]);
  return stdout.trimEnd().split("\n");
}

/** Locks a directory as a container does, which sees it at `volume` and has `disk` as `name`. */
async function holdInContainer(directory: string, name: string) {
  const volume = join(root, "volume");
  fs.mkdirSync(volume, { recursive: true });
  const mounts: Mount[] = [
    [directory, volume],
    [disk, join(volume, name)],
  ];
  const script = ["--input-type=module", "-e", MOUNT_AND_HOLD];
  const words = [process.execPath, ...script, JSON.stringify({ mounts, directory: volume })];
  const child = spawn("unshare", [...OWN_MOUNTS, ...words], { stdio: ["pipe", "pipe", "inherit"] });

  const ended = once(child, "exit");
  const kill = async (): Promise<void> => {
    child.kill("SIGKILL");
    await ended;
  };
  onTestFinished(kill);
  return { result: String(await once(child.stdout, "data")).trimEnd(), kill };
}

function sharedWith(directory: string, name: string): unknown {
  return expect.stringContaining(`leads to the same folder as ${join(directory, name)},`);
}

describe.runIf(canUnshare)("A bind mount on the same device", () => {
  beforeEach(async () => {
    // The kernel escapes a space in its list of mounts.
    root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "balsa bind-")));
    original = join(root, "original");
    copy = join(root, "copy");
    disk = join(root, "disk");

    for (const name of ["log", NAMED]) fs.mkdirSync(join(original, name), { recursive: true });
    fs.mkdirSync(disk);
    fs.writeFileSync(join(original, "identity.0"), "");
    await markDataDirectory(original);
    fs.cpSync(original, copy, { recursive: true });
  });
  afterEach(() => {
    fs.rmSync(root, { recursive: true });
  });

  it.each(["log", NAMED])("keeps out a copy that mounts the original's %s", async (name) => {
    const results = await tryLocks([[join(original, name), join(copy, name)]], copy, original);

    expect(results).toEqual([sharedWith(original, name), "locked"]);
  });

  it("keeps out the second of two directories that mount the same folder", async () => {
    await markDataDirectory(copy);
    const mounts = [original, copy].map((one): Mount => [disk, join(one, "log")]);

    expect(await tryLocks(mounts, original, copy)).toEqual(["locked", sharedWith(original, "log")]);
  });

  it("keeps out the original if a copy that does not name it has come first", async () => {
    fs.rmSync(join(copy, LINK_OWNER_FILE));

    const results = await tryLocks([[join(original, "log"), join(copy, "log")]], copy, original);

    expect(results).toEqual(["locked", sharedWith(copy, "log")]);
  });

  it.each(["log", "logs", NAMED])("keeps out a second container with the same %s", async (name) => {
    for (const one of [original, copy]) fs.rmSync(join(one, LINK_OWNER_FILE));

    const first = await holdInContainer(original, name);
    const second = await holdInContainer(copy, name);

    expect(first.result).toBe("locked");
    expect(second.result).toContain(`${join(root, "volume", name)} is in use`);
  });

  it("lets in a container whose earlier process was killed", async () => {
    fs.rmSync(join(original, LINK_OWNER_FILE));
    await (await holdInContainer(original, "log")).kill();
    const left = fs.readdirSync(disk, { recursive: true });

    expect((await holdInContainer(original, "log")).result).toBe("locked");
    expect(fs.readdirSync(disk, { recursive: true })).toHaveLength(left.length);
  });

  it("lets a directory mount a folder of its own, and be reached through a mount", async () => {
    const volume = join(root, "volume");
    fs.mkdirSync(volume);
    const mounts: Mount[] = [
      [original, volume],
      [disk, join(volume, "log")],
    ];

    expect(await tryLocks(mounts, volume, volume, copy)).toEqual(["locked", "locked", "locked"]);
    expect(fs.readdirSync(join(original, NAMED))).toEqual([]);
    expect(fs.readdirSync(join(copy, "log"))).toEqual([]);
  });
});
