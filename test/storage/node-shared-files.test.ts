import fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { adoptCopiedData } from "../../src/cli/supervisor/copied-data.ts";
import type { LocalCluster } from "../../src/cli/supervisor/local-cluster.ts";
import { isClaim } from "../../src/storage/disk/layout.ts";
import { lockDirectory } from "../../src/storage/node-lock.ts";

const SEGMENT = "log/00000000000000000000.log";
const NAMED = "logs/1-0123456789abcdef";

/** The names that a copy can share, each with the function that shares it. */
const SHARED = [
  ["log", "link", fs.symlinkSync],
  ["snapshots", "link", fs.symlinkSync],
  [NAMED, "link", fs.symlinkSync],
  ["hard-state.0", "link", fs.symlinkSync],
  [SEGMENT, "hard link", fs.linkSync],
  [`${NAMED}/${SEGMENT}`, "hard link", fs.linkSync],
] as const;

let root: string;
let original: string;
let copy: string;
let release: () => Promise<void>;

beforeEach(async () => {
  root = fs.mkdtempSync(join(tmpdir(), "balsa-shared-"));
  original = join(root, "original");
  copy = join(root, "copy");

  fs.mkdirSync(join(original, "snapshots"), { recursive: true });
  for (const name of [SEGMENT, `${NAMED}/${SEGMENT}`, "hard-state.0", "notes.txt"]) {
    fs.mkdirSync(dirname(join(original, name)), { recursive: true });
    fs.writeFileSync(join(original, name), "");
  }

  ({ release } = await lockDirectory(original));
  fs.cpSync(original, copy, { recursive: true, filter: (path) => !isClaim(basename(path)) });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await release();
  fs.rmSync(root, { recursive: true });
});

function share(name: string, link: (target: string, path: string) => void): void {
  fs.rmSync(join(copy, name), { recursive: true });
  link(join(original, name), join(copy, name));
}

/** Hides the owner's descriptors, as Linux does if the owner is another user. */
function hideDescriptors(): void {
  const { readdir } = fs.promises;
  vi.spyOn(fs.promises, "readdir").mockImplementation((path, options) =>
    path === `/proc/${process.pid}/fd`
      ? Promise.reject(new Error("EACCES"))
      : readdir(path, options),
  );
}

/** Locks and releases the copy, and returns "locked" or the refusal. */
function tryCopy(): Promise<string> {
  return lockDirectory(copy, { isAlone: true }).then(
    (lock) => lock.release().then(() => "locked"),
    String,
  );
}

describe.each([
  ["can be seen", () => {}],
  ["cannot be seen", hideDescriptors],
])("The copy of a locked directory that %s", (_, prepare) => {
  beforeEach(prepare);

  it.each(SHARED)("is refused if its %s is a %s to the original's", async (name, _, link) => {
    share(name, link);

    expect(await tryCopy()).toContain(`${join(copy, name)} may be shared with the original`);
  });

  it("is locked if it shares only a user's file", async () => {
    share("notes.txt", fs.linkSync);

    expect(await tryCopy()).toBe("locked");
  });
});

describe("The copy of a locked directory", () => {
  it("is refused if both link to one folder elsewhere", async () => {
    fs.renameSync(join(original, "log"), join(root, "disk"));
    fs.rmSync(join(copy, "log"), { recursive: true });
    for (const one of [original, copy]) fs.symlinkSync("../disk", join(one, "log"));

    expect(await tryCopy()).toContain(`is in use by process ${process.pid}`);
  });

  it("keeps its LOCK under `cluster up` if it shares a folder", async () => {
    share("log", fs.symlinkSync);
    const cluster = { processes: [{ dataDirectory: copy }] } as unknown as LocalCluster;

    await expect(adoptCopiedData(cluster)).rejects.toThrow("log may be shared with the original");

    expect(fs.existsSync(join(copy, "LOCK"))).toBe(true);
  });

  it.runIf(process.platform === "linux")("is locked if it links to its own folder", async () => {
    fs.renameSync(join(copy, "log"), join(root, "disk"));
    fs.symlinkSync("../disk", join(copy, "log"));

    expect(await tryCopy()).toBe("locked");
  });

  it("is refused if the owner holds only a shared file, as 0.8.0 does", async () => {
    share(SEGMENT, fs.linkSync);
    await release();
    await using _segment = await fs.promises.open(join(original, SEGMENT));

    expect(await tryCopy()).toContain("may be shared with the original");
  });

  it.runIf(process.platform === "linux")("is locked once the owner has closed it", async () => {
    fs.linkSync(join(copy, SEGMENT), join(root, "older-backup"));
    await release();

    expect(await tryCopy()).toBe("locked");
  });
});
