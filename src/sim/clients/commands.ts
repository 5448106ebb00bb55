import type { AppendAck } from "../../client/append-buffer.ts";
import { type Batch, type ImportResult, importRecords } from "../../client/import.ts";
import { printGroup, type RecordOutput } from "../../client/print-group.ts";
import { randomInteger } from "../../common/ports.ts";
import type { AppendOperation } from "../observations/history.ts";
import { type DrawnBatch, drawBatch } from "./batch.ts";
import type { Operations } from "./operations.ts";
import { Program, type Run } from "./program.ts";

/** The user sends a signal, or the process is killed, within this time. */
const SIGNAL_WITHIN_MS = 20_000;
const CRASH_WITHIN_MS = 40_000;

/** The logic of a command. Some of its runs end by a signal, and some by a crash. */
abstract class Command extends Program {
  protected main(run: Run): Promise<void> {
    const { stopSignal } = this.operations;
    const signal = new AbortController();
    const send = (): void => signal.abort();
    const { scheduler, onEnd } = run.host.process;
    scheduler.after(this.random.next() * SIGNAL_WITHIN_MS, send);
    stopSignal.addEventListener("abort", send);
    onEnd.add(() => stopSignal.removeEventListener("abort", send));
    this.crashWithin(run, CRASH_WITHIN_MS);
    return this.operations.stopped ? Promise.resolve() : this.execute(run, signal.signal);
  }

  protected abstract execute(run: Run, signal: AbortSignal): Promise<void>;
}

/** The batches of a file. Each has its operation from the moment when it is first read. */
interface File {
  readonly firstSequence: number;
  readonly batches: readonly DrawnBatch[];
  readonly operations: AppendOperation[];
}

/**
 * `balsa append < file`, for one file after the other. With a name it is repeated until the file
 * is in the log; without one, the user believes what it says about the file, and takes the next.
 */
export class Importer extends Command {
  /** Whether it runs with `--producer` and `--sequence`. */
  readonly #isNamed: boolean;
  #file: File | undefined;
  #nextSequence = 0;
  #batches = 0;

  constructor(name: string, operations: Operations, thinkMsMax: () => number, isNamed: boolean) {
    super(name, operations, thinkMsMax);
    this.#isNamed = isNamed;
  }

  protected async execute(run: Run, signal: AbortSignal): Promise<void> {
    const { operations } = this;
    const file = (this.#file = (this.#isNamed ? this.#file : undefined) ?? this.#drawFile());
    const offsets: number[] = [];
    const result = await importRecords(run.client, this.#read(run, file), {
      clock: run.host.clock,
      scheduler: run.host.process.scheduler,
      ...(this.#isNamed && { name: this.name, sequence: file.firstSequence }),
      maxBufferedBytes: this.oneOf(1024, 4096, 1 << 20),
      silenceMs: this.oneOf(1500, 10_000),
      signal,
      onAcknowledged: ([first]) => offsets.push((first as AppendAck).offset),
    });
    this.#believe(result, file, offsets);
    operations.report(`import.${result.end}`);
    if (result.skipped > 0) operations.report("program.importContinued");
    if (result.end === "complete") this.#file = undefined;
    if (result.end === "failed") throw result.error;
    await this.think(run);
  }

  #drawFile(): File {
    const draw = (): DrawnBatch => drawBatch(this.name, ++this.#batches, this.random, undefined);
    const batches = Array.from({ length: randomInteger(this.random, 5, 40) }, draw);
    const lines = batches.flatMap(({ values }) => values);
    this.operations.programs.imports.push({ client: this.name, lines });
    const firstSequence = this.#nextSequence;
    this.#nextSequence += lines.length;
    return { firstSequence, batches, operations: [] };
  }

  /** A pipe: some batches come at once, and then none for a while. */
  async *#read(run: Run, file: File): AsyncGenerator<Batch> {
    let sequence = file.firstSequence;
    for (const [at, drawn] of file.batches.entries()) {
      if (this.random.next() < 0.3) await this.think(run);
      // Without a name, only the order within a file is promised.
      const session = this.#isNamed ? this.name : `${this.name}#${file.firstSequence}`;
      file.operations[at] ??= this.operations.beginAppend(session, drawn, sequence);
      sequence += drawn.values.length;
      yield drawn.inputs;
    }
  }

  /** Gives the operations the outcomes that the result claims. */
  #believe({ acknowledged, skipped, unknown }: ImportResult, file: File, offsets: number[]): void {
    let line = 0;
    for (const operation of file.operations) {
      const offset = line >= skipped ? offsets.shift() : undefined;
      if (offset !== undefined && offset >= 0) this.operations.acknowledge(operation, offset);
      if (line >= acknowledged + unknown && !this.#isNamed) operation.outcome = "failed";
      line += operation.values.length;
    }
  }
}

export const PRINTING_GROUP = "printers";

/** Share of the records that have to wait for the reader of the pipe. */
const BUSY_SHARE = 0.1;

/** `balsa tail --group` into a pipe whose reader is sometimes busy. */
export class Printer extends Command {
  protected async execute({ client, host }: Run, signal: AbortSignal): Promise<void> {
    const { operations } = this;
    let written = Promise.resolve();
    const pipe: RecordOutput = {
      write: ({ offset }) => {
        host.handle();
        written = written.then(async () => {
          if (this.random.next() < BUSY_SHARE) await host.sleep(randomInteger(this.random, 1, 300));
          operations.programs.printed.push(offset);
        });
        return written;
      },
    };
    await printGroup(client, PRINTING_GROUP, pipe, { onTrimmed: "skip-to-start", signal });
    operations.report("program.printed");
  }
}
