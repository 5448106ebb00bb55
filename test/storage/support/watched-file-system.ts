import fs from "node:fs";
import type * as unwatched from "../../../src/storage/system/file-system.ts";

type Done = (error: Error | null, descriptor?: number) => void;

/** What the real adapter has asked of the system. Reading a file cannot show a missing sync. */
export const watched = {
  /** The paths of the open descriptors. */
  descriptors: new Map<number, string>(),
  /** The bytes or names that each path had when its last finished sync began. */
  durable: new Map<string, Buffer | readonly string[]>(),
  /** The error codes with which the next calls fail. */
  failures: { open: [] as string[], sync: [] as string[] },

  reset(): void {
    this.descriptors.clear();
    this.durable.clear();
    this.failures = { open: [], sync: [] };
  },
};

const real = { open: fs.open, close: fs.close, fsync: fs.fsync, fdatasync: fs.fdatasync };
const systemError = (code: string): Error => Object.assign(new Error(code), { code });

function open(path: string, flags: number, mode: number, done: Done): void {
  const code = watched.failures.open.shift();
  if (code !== undefined) return done(systemError(code));

  real.open(path, flags, mode, (error, descriptor) => {
    if (error === null) watched.descriptors.set(descriptor, path);
    done(error, descriptor);
  });
}

function close(descriptor: number, done: Done): void {
  watched.descriptors.delete(descriptor);
  real.close(descriptor, done);
}

function sync(descriptor: number, done: Done): void {
  const code = watched.failures.sync.shift();
  if (code !== undefined) return done(systemError(code));

  const path = watched.descriptors.get(descriptor) ?? "";
  const content = fs.statSync(path).isDirectory() ? fs.readdirSync(path) : fs.readFileSync(path);
  real.fsync(descriptor, (error) => {
    if (error === null) watched.durable.set(path, content);
    done(error);
  });
}

/** Loads a second copy of the adapter, because it picks its system calls when it is loaded. */
async function loadWatched(): Promise<typeof unwatched> {
  const copy = `${import.meta.dirname}/../../../src/storage/system/file-system.ts?watched`;
  Object.assign(fs, { open, close, fsync: sync, fdatasync: sync });
  try {
    return (await import(copy)) as typeof unwatched;
  } finally {
    Object.assign(fs, real);
  }
}

/** The real file system, whose calls show in `watched`. */
export const watchedFileSystem = (await loadWatched()).nodeFileSystem;
