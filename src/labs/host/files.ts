// The `Disk` of the log lab is a real directory here.
import fs from "node:fs";
import { dirname, join } from "node:path";
import type { Disk } from "../log/starter.ts";

const { O_CREAT, O_RDONLY, O_RDWR } = fs.constants;

export function openDisk(directory: string): Disk {
  makeDirectory(directory);
  const pathOf = (name: string): string => join(directory, name);
  const size = (name: string): number => fs.statSync(pathOf(name)).size;

  return {
    list: () => fs.readdirSync(directory).sort(),
    size,
    read(name, position, length) {
      // A torn header may ask for any position and length.
      const bytes = new Uint8Array(Math.max(0, Math.min(length, size(name) - position)));
      if (bytes.length > 0) {
        withFile(pathOf(name), O_RDONLY, (file) => fs.readSync(file, bytes, { position }));
      }
      return bytes;
    },
    write(name, position, bytes) {
      withFile(pathOf(name), O_RDWR | O_CREAT, (file) => {
        let done = 0;
        while (done < bytes.length) {
          done += fs.writeSync(file, bytes, done, bytes.length - done, position + done);
        }
      });
    },
    truncate: (name, length) => fs.truncateSync(pathOf(name), length),
    sync: (name) => withFile(pathOf(name), O_RDWR, fs.fsyncSync),
    rename: (from, to) => fs.renameSync(pathOf(from), pathOf(to)),
    remove: (name) => fs.unlinkSync(pathOf(name)),
    syncDirectory: () => withFile(directory, O_RDONLY, fs.fsyncSync),
  };
}

/** The name of a directory is durable only when its parent is synced. */
function makeDirectory(path: string): void {
  if (!fs.existsSync(dirname(path))) makeDirectory(dirname(path));
  fs.mkdirSync(path, { recursive: true });
  withFile(dirname(path), O_RDONLY, fs.fsyncSync);
}

function withFile(path: string, flags: number, use: (file: number) => void): void {
  const file = fs.openSync(path, flags);
  try {
    use(file);
  } finally {
    fs.closeSync(file);
  }
}

/** Replaces a file in one atomic step: a crash leaves the old value or the new one. */
export function writeJson(disk: Disk, name: string, value: unknown): void {
  const bytes = new TextEncoder().encode(JSON.stringify(value));
  disk.write("temporary", 0, bytes);
  disk.truncate("temporary", bytes.length);
  disk.sync("temporary");
  disk.rename("temporary", name);
  disk.syncDirectory();
}

/** Returns `null` if there is no such file. */
export function readJson<Value>(disk: Disk, name: string): Value | null {
  if (!disk.list().includes(name)) return null;
  return JSON.parse(new TextDecoder().decode(disk.read(name, 0, disk.size(name)))) as Value;
}
