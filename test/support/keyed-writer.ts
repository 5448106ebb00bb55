import { type Client, codecs, connect, LogError, type Producer } from "../../src/index.ts";
import { type Change, packageRound } from "./real-input.ts";
import { byTier } from "./seed.ts";
import { LONG_RETRY } from "./until.ts";

/** The limit for the bytes of pending appends. */
const MAX_BUFFERED_BYTES = 1 << 20;
const MAX_KEYS = byTier(2000, Infinity);

/**
 * Writes rounds of a package database in order, and keeps the map that results from them.
 *
 * The log is compacted meanwhile. An acknowledgement may be lost when a node is killed, and
 * compaction may remove that append before the client checks for it. The append then fails with
 * `OFFSET_TRIMMED` and the outcome `unknown`, as docs/guide/first-program.md says. When all other
 * appends are answered, the writer writes the newest value of that key again, which is correct in
 * either case.
 */
export class KeyedWriter {
  /** The map that a reader must have at the end. */
  readonly state = new Map<string, string>();
  readonly failures: string[] = [];
  written = 0;
  readonly #open = new Set<Promise<void>>();
  /** The keys of appends whose outcome is unknown because of a compaction. */
  #unsettled = new Set<string>();
  readonly #client: Client;
  readonly #producer: Producer<string>;

  private constructor(client: Client) {
    this.#client = client;
    this.#producer = client.producer<string>({ codec: codecs.text });
  }

  static async connect(endpoints: readonly string[]): Promise<KeyedWriter> {
    return new KeyedWriter(await connect({ endpoints, retry: LONG_RETRY }));
  }

  /** Writes one round. Resolves when the producer has all of its records. */
  async round(round: number): Promise<void> {
    for (const change of packageRound(round, MAX_KEYS)) {
      this.#write(change);
      if (this.#producer.bufferedBytes > MAX_BUFFERED_BYTES) await this.#producer.drain();
    }
  }

  /** Writes `lastKey` after everything else and resolves when everything is answered. */
  async end(lastKey: string): Promise<void> {
    await this.#settle();
    this.#write({ key: lastKey, value: lastKey });
    await this.#settle();
    await this.#producer.close();
    await this.#client.close();
  }

  async #settle(): Promise<void> {
    await Promise.all(this.#open);
    while (this.#unsettled.size > 0) {
      const keys = [...this.#unsettled];
      this.#unsettled = new Set();
      for (const key of keys) this.#write({ key, value: this.state.get(key) ?? null });
      await Promise.all(this.#open);
    }
  }

  #write(change: Change): void {
    this.written++;
    const { key, value } = change;
    if (value === null) this.state.delete(key);
    else this.state.set(key, value);
    const written = this.#append(change).finally(() => this.#open.delete(written));
    this.#open.add(written);
  }

  async #append(change: Change): Promise<void> {
    try {
      await this.#producer.append(change, { timeoutMs: LONG_RETRY.maxElapsedMs });
    } catch (thrown) {
      const { code, outcome, message } = LogError.from(thrown);
      if (code === "OFFSET_TRIMMED" && outcome === "unknown") this.#unsettled.add(change.key);
      else this.failures.push(`${change.key}: ${message}`);
    }
  }
}
