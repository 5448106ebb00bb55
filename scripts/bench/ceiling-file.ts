import { fdatasync, fsyncSync, openSync, writeSync, writevSync } from "node:fs";

const MIB = 1 << 20;
/** The size of the file. Writes wrap around at its end. */
const FILE_BYTES = 256 * MIB;
/** The space at the end of the file that is kept free for the last group. */
const CIRCLE_MARGIN = 16 * MIB;

interface Write {
  readonly bytes: Uint8Array;
  readonly done: () => void;
}

/**
 * A file with one writer and one `fdatasync` at a time. Writes that arrive meanwhile form the next
 * group. This is Balsa's group commit without index entries, segments or recovery. All blocks exist
 * before the first write, because a growing file costs half of the throughput.
 */
export class CeilingFile {
  readonly #fd: number;
  #position = 0;
  #waiting: Write[] = [];
  #busy = false;

  constructor(path: string) {
    this.#fd = openSync(path, "w");
    const zeros = Buffer.alloc(MIB);
    for (let at = 0; at < FILE_BYTES; at += MIB) writeSync(this.#fd, zeros, 0, MIB, at);
    fsyncSync(this.#fd);
  }

  /** Calls `done` when `bytes` are synced. */
  write(bytes: Uint8Array, done: () => void): void {
    this.#waiting.push({ bytes, done });
    if (!this.#busy) this.#flush();
  }

  #flush(): void {
    this.#busy = true;
    const group = this.#waiting;
    this.#waiting = [];
    const chunks = group.map(({ bytes }) => bytes);
    this.#position += writevSync(this.#fd, chunks, this.#position);
    if (this.#position > FILE_BYTES - CIRCLE_MARGIN) this.#position = 0;
    fdatasync(this.#fd, (error) => {
      if (error !== null) throw error;
      for (const { done } of group) done();
      this.#busy = false;
      if (this.#waiting.length > 0) this.#flush();
    });
  }
}
