import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

/** The sampling interval. It is short so that no brief peak is missed. */
const EVERY_MS = 50;

/** Measures repeatedly how much disk space each node's log uses, including snapshots. */
export class DiskSampler implements Disposable {
  readonly #directories: ReadonlyMap<string, string>;
  readonly #most = new Map<string, number>();
  readonly #timer: NodeJS.Timeout;
  samples = 0;

  constructor(directories: ReadonlyMap<string, string>) {
    this.#directories = directories;
    this.#timer = setInterval(() => this.#look(), EVERY_MS);
  }

  /** The largest number of bytes that each node has used. */
  get most(): ReadonlyMap<string, number> {
    return this.#most;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    this.samples++;
    for (const [id, directory] of this.#directories) {
      this.#most.set(id, Math.max(this.#most.get(id) ?? 0, bytesOfLog(directory)));
    }
  }
}

/** Returns the size of a data directory's segments, checkpoints, compacted and incoming files. */
export function bytesOfLog(dataDirectory: string): number {
  let sum = 0;
  for (const folder of ["log", "snapshots"]) {
    for (const path of filesIn(join(dataDirectory, folder))) sum += sizeOf(path);
  }
  return sum;
}

function filesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder).map((name) => join(folder, name));
  } catch {
    return [];
  }
}

/** Returns 0 for a file that was deleted after it was listed. */
function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
