import { describe, expect, it } from "vitest";
import { FilePool } from "../../../src/storage/disk/file-pool.ts";
import type { File, FileSystem } from "../../../src/storage/disk/file-system.ts";
import { turns } from "../../support/until.ts";

/** Files of which only the number matters. */
class CountingFiles {
  open = 0;
  most = 0;
  readonly fileSystem = {
    open: () => {
      this.most = Math.max(this.most, ++this.open);
      return Promise.resolve({ close: async () => void this.open-- } as unknown as File);
    },
  } as unknown as FileSystem;
}

describe("the pool of files for reads", () => {
  it("makes a read wait for another one when too many files are open", async () => {
    const files = new CountingFiles();
    const pool = new FilePool(files.fileSystem);
    const end = Promise.withResolvers<void>();
    let done = 0;

    const reads = Array.from({ length: 100 }, (_, segment) =>
      pool
        .use(`logs/${segment % 2 === 0 ? "1" : "10"}/${segment}.log`, () => end.promise)
        .then(() => done++),
    );
    await turns(5);
    expect(files.open).toBe(32);

    // A file that is open already has room for any number of readers.
    await pool.use("logs/1/0.log", () => Promise.resolve());

    end.resolve();
    await Promise.all(reads);
    expect(done).toBe(100);
    // One is opened while the one that makes room for it is closed.
    expect(files.most).toBeLessThanOrEqual(64);

    await pool.close("logs/1");
    expect(files.open).toBe(16);
    await pool.close("logs/10");
    expect(files.open).toBe(0);
  });
});
