// These runs have large segments, because small ones would fail right designs for their overhead.
import { emptyDisk, type Incarnation } from "./incarnation.ts";
import { ALL_LOST } from "./outcomes.ts";
import { Violation } from "./rules.ts";
import type { Runner } from "./runner.ts";
import { snapshot, valueOf } from "./scripts.ts";
import type { LogRecord } from "./starter.ts";
import type { Call, Part } from "./steps.ts";

export interface Measurement {
  readonly segmentBytes: number;
  readonly run: (log: LargeLog) => void;
}

/** A log with thousands of records. */
export class LargeLog {
  incarnation: Incarnation;
  readonly #runner: Runner;
  readonly #begins: (call: number, incarnation: Incarnation) => void;
  #calls = 0;

  /** @param begins hears the number of each call before it is made */
  constructor(runner: Runner, begins: (call: number, incarnation: Incarnation) => void) {
    this.#runner = runner;
    this.#begins = begins;
    this.incarnation = runner.boot(emptyDisk());
    this.#measure(() => this.incarnation.open());
  }

  take(call: Call): Touched {
    return this.#measure(() => this.incarnation.take(call));
  }

  /** Appends in batches of eight. */
  fill(count: number, recordOf: (at: number) => LogRecord): void {
    for (let at = 0; at < count; at += 8) {
      const records = Array.from({ length: 8 }, (_, more) => recordOf(at + more));
      this.take({ type: "append", records });
    }
  }

  read(offset: number): Touched {
    return this.#measure(() => this.incarnation.ask("read", offset));
  }

  inspect(): void {
    this.#measure(() => this.incarnation.inspect());
  }

  /** Cuts the power, and opens the log again. */
  restart(): Touched {
    this.incarnation = this.#runner.boot(this.incarnation.now().crashed(ALL_LOST));
    return this.#measure(() => this.incarnation.open());
  }

  limitDisk(when: string, maxKiB: number, files: number): void {
    const { sizes } = this.incarnation.disk;
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    limit(`${when}, the files have`, bytes, maxKiB);
    if (sizes.length <= files) return;
    const message = `${when}, there are ${sizes.length} files, but the limit is ${files}.`;
    throw new Violation("Byte Limit", message);
  }

  #measure(call: () => unknown): Touched {
    const { disk } = this.incarnation;
    const { readBytes, writtenBytes } = disk;
    this.#begins(++this.#calls, this.incarnation);
    call();
    return { read: disk.readBytes - readBytes, written: disk.writtenBytes - writtenBytes };
  }
}

interface Touched {
  readonly read: number;
  readonly written: number;
}

function limit(what: string, bytes: number, maxKiB: number): void {
  if (bytes <= maxKiB * 1024) return;
  const kiB = Math.ceil(bytes / 1024);
  throw new Violation("Byte Limit", `${what} ${kiB} KiB, but the limit is ${maxKiB} KiB.`);
}

const numbered =
  (bytes: number, keys = 100) =>
  (at: number): LogRecord => ({ key: `k${at % keys}`, value: valueOf(`v${at}`, bytes) });

function manyAppends(log: LargeLog): void {
  log.fill(400, numbered(500));
  limit("400 values of 500 bytes cost writes of", log.incarnation.disk.writtenBytes, 1024);
  const [key, value] = [valueOf("k", 70_000), valueOf("v", 70_000)];
  log.take({ type: "append", records: [{ key, value }] });
  log.inspect();
  log.restart();
  log.inspect();
}

function longLog(log: LargeLog): void {
  const count = 4800;
  log.fill(count, numbered(500));
  limit("The largest file has", Math.max(...log.incarnation.disk.sizes), 96);
  log.limitDisk(`With ${count} values of 500 bytes`, 6400, 200);
  for (const offset of [0, 110, 1000, 2345, 3333, 4700, count - 1]) {
    limit("openLog reads", log.restart().read, 256);
    limit(`Right after a start, read(${offset}) reads`, log.read(offset).read, 32);
  }
  log.inspect();
}

function manySnapshots(log: LargeLog): void {
  for (let round = 1; round <= 400; round++) {
    log.fill(16, (at) => numbered(100)(round * 16 + at));
    limit("saveSnapshot writes", log.take(snapshot(round * 16 - 10, 100)).written, 2);
  }
  log.limitDisk("After 400 snapshots", 96, 20);
  log.inspect();
  log.restart();
  log.inspect();
}

function deletedKeys(log: LargeLog): void {
  const keyOf = (at: number): string => valueOf(`gone${at}`, 100);
  // A few keys stay alive among the others, so that removing whole segments is not enough.
  log.fill(1000, (at) => ({
    key: at % 100 ? keyOf(at) : `old${at}`,
    value: valueOf(`v${at}`, 20),
  }));
  log.fill(1000, (at) => ({ key: keyOf(at), value: null }));
  log.fill(1000, numbered(100, 10));
  // A design may remove the values first, and their deletions in the next compaction.
  for (let round = 0; round < 2; round++) log.take({ type: "compact", offset: 3000 });
  log.limitDisk("After the compaction of 3000 records with 20 living keys", 96, 200);
  log.inspect();
  log.restart();
  log.inspect();
}

export const MEASUREMENTS: Readonly<Record<Part, Readonly<Record<string, Measurement>>>> = {
  records: { "many-appends": { segmentBytes: 2 ** 20, run: manyAppends } },
  segments: { "long-log": { segmentBytes: 2 ** 16, run: longLog } },
  truncation: { "many-snapshots": { segmentBytes: 2 ** 14, run: manySnapshots } },
  compaction: { "deleted-keys": { segmentBytes: 2 ** 14, run: deletedKeys } },
};
