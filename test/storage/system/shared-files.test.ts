// @module-tag macos
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { adoptCopiedData } from "../../../src/cli/supervisor/copied-data.ts";
import type { LocalCluster } from "../../../src/cli/supervisor/local-cluster.ts";
import { open } from "../../../src/embedding/open.ts";
import { isClaim, LINK_OWNER_FILE } from "../../../src/storage/disk/layout.ts";
import { nodeFileSystem } from "../../../src/storage/system/file-system.ts";
import { lockDirectory } from "../../../src/storage/system/lock.ts";
import { markDataDirectory } from "../../../src/storage/system/shared-files.ts";

const SEALED = "log/00000000000000000000.log";
const ACTIVE = "log/00000000000000000007.log";
const NAMED = "logs/1-0123456789abcdef";

const FOLDERS = ["log", "snapshots", "logs", NAMED, `${NAMED}/log`];
const WRITTEN = ["hard-state.0", ACTIVE, `${NAMED}/hard-state.1`, `${NAMED}/${ACTIVE}`];
const OTHER_FILES = [SEALED, "journal", "notes.txt"];

/** The names that a copy can share, each with the function that shares it. */
const SHARED = [
  ...[...FOLDERS, ...WRITTEN].map((name) => [name, "link", fs.symlinkSync] as const),
  ...WRITTEN.map((name) => [name, "hard link", fs.linkSync] as const),
];

let root: string;
let original: string;
let copy: string;

beforeEach(() => {
  root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "balsa-shared-")));
  original = join(root, "original");
  copy = join(root, "copy");

  fs.mkdirSync(join(original, "snapshots"), { recursive: true });
  for (const name of [...WRITTEN, ...OTHER_FILES, "identity.0"]) {
    fs.mkdirSync(dirname(join(original, name)), { recursive: true });
    fs.writeFileSync(join(original, name), "");
  }
});
afterEach(() => {
  fs.rmSync(root, { recursive: true });
});

/** Copies the original as `cp -R` does. */
function makeCopy(): void {
  fs.cpSync(original, copy, { recursive: true, filter: (path) => !isClaim(basename(path)) });
}

function share(name: string, link: (target: string, path: string) => void): void {
  fs.rmSync(join(copy, name), { recursive: true });
  link(join(original, name), join(copy, name));
}

function moveToDisk(directory: string, name: string, disk = join(root, "disk")): void {
  fs.renameSync(join(directory, name), disk);
  fs.symlinkSync(disk, join(directory, name));
}

/** Locks and releases a directory, and returns "locked" or the refusal. */
function tryLock(directory: string): Promise<string> {
  return lockDirectory(directory, { isAlone: true }).then(
    (lock) => lock.release().then(() => "locked"),
    String,
  );
}

describe.each(["open", "closed"])("The copy of a directory that is %s", (state) => {
  beforeEach(async () => {
    const lock = state === "open" ? await lockDirectory(original) : undefined;
    makeCopy();
    return () => lock?.release();
  });

  it.each(SHARED)("is refused if its %s is a %s to the original's", async (name, _, link) => {
    share(name, link);

    const refusal = await tryLock(copy);

    expect(refusal).toContain(join(copy, name));
    expect(refusal).toContain("with cp -RL");
  });

  it.each(OTHER_FILES)("is locked if it shares only %s", async (name) => {
    share(name, fs.linkSync);

    expect(await tryLock(copy)).toBe("locked");
  });
});

describe.each(FOLDERS)("A directory whose %s is a link to another disk", (name) => {
  beforeEach(() => moveToDisk(original, name));

  it("is locked, and its copy is not", async () => {
    expect(await tryLock(original)).toBe("locked");
    makeCopy();

    expect(await tryLock(copy)).toContain(`leads to the same folder as ${join(original, name)}`);
    expect(await tryLock(original)).toBe("locked");
  });

  it("is locked after a move, and takes the folder along", async () => {
    await tryLock(original);
    makeCopy();
    const moved = join(root, "moved");
    fs.renameSync(original, moved);

    expect(await tryLock(moved)).toBe("locked");
    expect(await tryLock(copy)).toContain(`leads to the same folder as ${join(moved, name)}`);
  });
});

describe.each(FOLDERS)("A directory whose %s was linked after its last start", (name) => {
  beforeEach(async () => {
    await markDataDirectory(original);
    moveToDisk(original, name);
  });

  it("keeps out a copy that is opened first, and is locked itself", async () => {
    makeCopy();

    expect(await tryLock(copy)).toContain(`leads to the same folder as ${join(original, name)}`);
    expect(await tryLock(copy)).toContain("leads to the same folder");
    expect(await tryLock(original)).toBe("locked");
  });

  it("is locked after a move, even if a full copy has taken its path", async () => {
    const moved = join(root, "moved");
    fs.renameSync(original, moved);
    execFileSync("cp", ["-RL", moved, original]);

    expect([await tryLock(moved), await tryLock(original)]).toEqual(["locked", "locked"]);
  });
});

describe("A directory with a linked log", () => {
  beforeEach(() => moveToDisk(original, "log"));

  it("is locked through a link that a move has left behind", async () => {
    await tryLock(original);
    moveToDisk(root, "original", join(root, "moved"));

    expect(await tryLock(join(root, "moved"))).toBe("locked");
    expect(await tryLock(original)).toBe("locked");
  });

  it("shows its mark to no other part of the node", async () => {
    await tryLock(original);

    expect(fs.readFileSync(join(root, "disk", LINK_OWNER_FILE), "utf8")).toBe(`${original}\n`);
    expect(await nodeFileSystem.list(join(original, "log"))).not.toContain(LINK_OWNER_FILE);
  });

  it("hides its socket on the other disk, and removes it with the lock", async () => {
    const lock = await lockDirectory(original);
    const listed = await nodeFileSystem.list(join(original, "log"));
    await lock.release();

    const segments = [SEALED, ACTIVE].map((name) => basename(name));
    expect(listed?.toSorted()).toEqual(segments);
    expect(fs.readdirSync(join(root, "disk")).toSorted()).toEqual([LINK_OWNER_FILE, ...segments]);
  });

  it("is locked if another of its folders leads to the same place", async () => {
    fs.symlinkSync(join(root, "disk"), join(original, "keys"));

    expect(await tryLock(original)).toBe("locked");
  });

  it("is locked if the other disk has no room for the mark", async () => {
    fs.mkdirSync(join(root, "disk", LINK_OWNER_FILE));

    expect(await tryLock(original)).toBe("locked");
  });

  it("lets a full copy link its log to a disk of its own", async () => {
    await tryLock(original);
    makeCopy();
    fs.cpSync(join(root, "disk"), join(root, "second"), { recursive: true });
    fs.rmSync(join(copy, "log"));
    fs.symlinkSync(join(root, "second"), join(copy, "log"));

    expect(await tryLock(copy)).toBe("locked");
  });

  it("keeps out its copy while it is open, even without a mark", async () => {
    const lock = await lockDirectory(original);
    fs.rmSync(join(root, "disk", LINK_OWNER_FILE));
    makeCopy();
    const cluster = { processes: [{ dataDirectory: copy }] } as unknown as LocalCluster;

    await expect(adoptCopiedData(cluster)).rejects.toThrow("log may be shared with the original");
    expect(await tryLock(copy)).toContain("log may be shared with the original");
    await lock.release();
  });
});

it("opens an owner that has linked its log since its last run, but not its copy", async () => {
  fs.rmSync(original, { recursive: true });
  await (await open(original)).close();
  moveToDisk(original, "log");
  makeCopy();

  await expect(open(copy)).rejects.toThrow("leads to the same folder");
  await using owner = await open(original);
  expect((await owner.offsets()).highWatermark).toBe(0);
});

it("lets fs.cp copy an open directory with a linked log, if it skips LOCK.*", async () => {
  fs.rmSync(original, { recursive: true });
  await (await open(original)).close();
  moveToDisk(original, "log");
  await using _owner = await open(original);

  const filter = (path: string) => !basename(path).startsWith("LOCK.");
  await fs.promises.cp(original, copy, { recursive: true, dereference: true, filter });

  await using copied = await open(copy);
  expect((await copied.offsets()).highWatermark).toBe(0);
});

it("refuses the original of a copy with hard links, until that copy is deleted", async () => {
  makeCopy();
  for (const name of WRITTEN) share(name, fs.linkSync);
  expect(await tryLock(original)).toContain("or delete the linked copy");

  fs.rmSync(copy, { recursive: true });
  expect(await tryLock(original)).toBe("locked");
});

it("locks a directory in which one log cannot be read", async () => {
  fs.rmSync(join(original, NAMED), { recursive: true });
  fs.symlinkSync(join(original, NAMED), join(original, NAMED));

  expect(await tryLock(original)).toBe("locked");
});
