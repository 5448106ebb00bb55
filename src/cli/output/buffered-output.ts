import { fstatSync, writeFileSync } from "node:fs";
import { write } from "./output.ts";

let isFile: boolean | undefined;

/**
 * Resolves when the system has taken all bytes. After {@link write}, some may wait in the process.
 */
async function writeThrough(bytes: Uint8Array): Promise<void> {
  isFile ??= fstatSync(process.stdout.fd).isFile();
  // The stream reports success even when a full disk has accepted only a part.
  if (isFile) return writeFileSync(process.stdout.fd, bytes);
  await new Promise<void>((resolve, reject) => {
    process.stdout.write(bytes, (error) => (error ? reject(error) : resolve()));
  });
}

const CHUNK_BYTES = 256 << 10;

/** Gathers many small pieces into few writes; waits while the reader of stdout is slow. */
export class BufferedOutput {
  #elements = 0;
  #chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  #length = 0;
  readonly #full: Uint8Array[] = [];
  #isFlushPlanned = false;
  /** The planned flush that has begun, for as long as it waits for the reader. */
  #flushing: Promise<void> | undefined;

  add(piece: Uint8Array | string): void {
    if (typeof piece === "string" && 3 * piece.length <= this.#chunk.length - this.#length) {
      this.#length += this.#chunk.write(piece, this.#length);
      return;
    }

    const bytes = typeof piece === "string" ? Buffer.from(piece) : piece;
    if (bytes.length > this.#chunk.length - this.#length) this.#turn();
    if (bytes.length > this.#chunk.length) this.#full.push(Uint8Array.from(bytes));
    else {
      this.#chunk.set(bytes, this.#length);
      this.#length += bytes.length;
    }
  }

  get hasElements(): boolean {
    return this.#elements > 0;
  }

  /** Begins the next element of the JSON array that makes up the whole output. */
  beginElement(): void {
    this.add(this.#elements++ === 0 ? "[\n " : ",\n ");
  }

  endArray(): void {
    this.add(this.#elements === 0 ? "[]\n" : "\n]\n");
  }

  /** Adds one byte, more cheaply than `add`. */
  addByte(byte: number): void {
    if (this.#length === this.#chunk.length) this.#turn();
    this.#chunk[this.#length++] = byte;
  }

  /** Writes when at least one chunk is full. */
  async flushWhenFull(): Promise<void> {
    if (this.#full.length > 0) await this.flush();
  }

  /**
   * Writes when the event loop next turns, so that a burst shares one write.
   * @returns a promise if the caller must wait for the reader before it adds more
   */
  flushSoon(): Promise<void> | undefined {
    if (this.#isFlushPlanned) return this.#flushing;
    this.#isFlushPlanned = true;
    setImmediate(() => {
      // No further flush is planned until this one has ended, so callers cannot pass a slow reader.
      this.#flushing = this.#flushAll().then(() => {
        this.#flushing = undefined;
      });
    });
    return undefined;
  }

  async #flushAll(): Promise<void> {
    while (this.#length > 0 || this.#full.length > 0) await this.flush();
    this.#isFlushPlanned = false;
  }

  async flush(): Promise<void> {
    this.#turn();
    // Chunks are taken one at a time, so that they keep their order if two flushes overlap.
    while (this.#full.length > 0) await write(this.#full.shift() as Uint8Array);
  }

  /** Resolves when all that was added has left the process. @throws the error of the system */
  async flushThrough(): Promise<void> {
    this.#turn();
    for (const bytes of this.#full.splice(0)) await writeThrough(bytes);
  }

  /**
   * Closes the current chunk. Its bytes are never overwritten, because the stream may still use
   * them.
   */
  #turn(): void {
    if (this.#length === 0) return;
    this.#full.push(this.#chunk.subarray(0, this.#length));
    const rest = this.#chunk.subarray(this.#length);
    this.#chunk = rest.length >= CHUNK_BYTES / 2 ? rest : Buffer.allocUnsafe(CHUNK_BYTES);
    this.#length = 0;
  }
}
