import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { Cancel } from "../../../common/ports.ts";
import { filesToMerge } from "../../../storage/keys/key-merge.ts";
import { IndexBuilder } from "./index-builder.ts";
import { type IndexContext, isFault, writeMerged } from "./index-context.ts";
import { RemoteKeys } from "./remote-keys.ts";

/** How long a task pauses after a failure. A corrupt entry may have been repaired by then. */
const RETRY_MS = 200;
/** The pause of a task that nobody waits for. */
const SLOW_RETRY_MS = 5000;

/** A failure of a task, which lasts until the task succeeds. */
export interface Failure {
  readonly error: Error;
  readonly sinceMs: number;
}

/** One kind of work. A failure delays no other kind. */
interface Task {
  /** Does one step, and returns whether there may be more to do. */
  readonly run: () => Promise<boolean>;
  readonly retryMs: number;
  failure?: Failure | undefined;
  /** Set while the task pauses. */
  cancelPause?: Cancel | undefined;
}

/** Tasks that take turns, because they use the same part of the index. */
interface Lane {
  readonly tasks: readonly Task[];
  running?: Promise<void> | undefined;
  isWoken?: boolean;
}

/**
 * Keeps one key index up to date in the background. One lane adds pairs and files at the end. The
 * other copies, merges and deletes files, which may take seconds and must not delay the first.
 */
export class IndexTasks {
  readonly #context: IndexContext;
  readonly #remote: RemoteKeys;
  readonly #builder: IndexBuilder;
  readonly #advanced: () => void;
  readonly #building: Task = { run: () => this.#build(), retryMs: RETRY_MS };
  readonly #adding: Lane = {
    tasks: [{ run: () => this.#save(), retryMs: RETRY_MS }, this.#building],
  };
  readonly #maintenance: Lane = {
    tasks: [
      { run: () => this.#deleteTrimmed(), retryMs: RETRY_MS },
      { run: () => this.#copy(), retryMs: SLOW_RETRY_MS },
      { run: () => this.#merge(), retryMs: SLOW_RETRY_MS },
    ],
  };
  readonly #lanes = [this.#adding, this.#maintenance];
  /** What the work of `#maintenance` depended on when it was last woken. */
  #maintenanceInputs: readonly unknown[] = [];

  /** @param advanced called when the index may have reached a higher offset */
  constructor(context: IndexContext, advanced: () => void) {
    this.#context = context;
    this.#advanced = advanced;
    this.#remote = new RemoteKeys(context);
    this.#builder = new IndexBuilder(context, this.#remote, () => this.wake());
  }

  /** The oldest failure that lasts. */
  get failure(): Failure | undefined {
    const failures = this.#lanes.flatMap(({ tasks }) => tasks.flatMap((one) => one.failure ?? []));
    return failures.sort((a, b) => a.sinceMs - b.sinceMs)[0];
  }

  /** The error for the record at the end of the index, if no node has an intact copy of it. */
  get lost(): LogError | undefined {
    const error = this.#building.failure?.error;
    return error instanceof LogError && error.code === "CORRUPT" ? error : undefined;
  }

  wake(): void {
    this.#wake(this.#adding);
    this.#wakeUpkeep();
  }

  /** Resolves when nothing is written any more. The signal of the context must have aborted. */
  async ended(): Promise<void> {
    for (const { running, tasks } of this.#lanes) {
      await running;
      for (const task of tasks) task.cancelPause?.();
    }
    this.#builder.leaveBudget();
  }

  /** Saves the table after the end, so that the next start reads no records. */
  async saveRest(): Promise<void> {
    await this.#builder.save().catch((thrown: unknown) => {
      if (!isFault(thrown)) throw thrown;
    });
  }

  #wake(lane: Lane): void {
    if (this.#context.signal.aborted) return;
    lane.isWoken = true;
    lane.running ??= this.#run(lane).catch(this.#context.replica.fail);
  }

  /** Most commits bring no work for this lane, and must not pay for a look at all files. */
  #wakeUpkeep(): void {
    const { keys, reader, replica } = this.#context;
    const { leader, state } = replica;
    const uploadedTo = state.remote?.segments.at(-1)?.nextOffset ?? 0;
    const inputs = [keys.files, reader.logStartOffset, this.#builder.hasUsedAll, leader.term];
    const all = [...inputs, state.remote?.segments, keys.end >= uploadedTo];
    if (all.some((input, at) => input !== this.#maintenanceInputs[at]))
      this.#wake(this.#maintenance);
    this.#maintenanceInputs = all;
  }

  async #run(lane: Lane): Promise<void> {
    const { replica, signal } = this.#context;
    while (lane.isWoken === true && !signal.aborted) {
      // Other events run between the steps, and the commits of one turn share a step.
      await new Promise<void>((resolve) => replica.scheduler.defer(resolve));
      lane.isWoken = false;
      for (const task of lane.tasks)
        if (!signal.aborted && (await this.#try(task, lane))) lane.isWoken = true;
      this.#wakeUpkeep();
    }
    lane.running = undefined;
  }

  async #try(task: Task, lane: Lane): Promise<boolean> {
    const { replica, signal } = this.#context;
    if (task.cancelPause !== undefined) return false;
    try {
      const isBusy = await task.run();
      task.failure = undefined;
      return isBusy;
    } catch (thrown) {
      if (!isFault(thrown)) throw thrown;
      if (signal.aborted) return false;
      task.failure = { error: thrown, sinceMs: task.failure?.sinceMs ?? replica.clock.nowMs() };
      task.cancelPause = replica.scheduler.after(task.retryMs, () => {
        task.cancelPause = undefined;
        this.#wake(lane);
      });
      return false;
    }
  }

  async #save(): Promise<boolean> {
    if (!this.#builder.isSaveDue) return false;
    await this.#builder.save();
    return true;
  }

  async #build(): Promise<boolean> {
    const isBusy = !this.#builder.isFull && (await this.#builder.step());
    if (!this.#context.signal.aborted) this.#advanced();
    return isBusy;
  }

  async #deleteTrimmed(): Promise<boolean> {
    const { folder, keys, reader } = this.#context;
    const [first] = keys.files;
    if (first === undefined || first.end > reader.logStartOffset) return false;
    keys.replace([first]);
    // The builder may wait for this, to continue at the log start.
    this.#wake(this.#adding);
    await folder.remove(first);
    return true;
  }

  async #copy(): Promise<boolean> {
    const { keys } = this.#context;
    const segment = this.#builder.hasUsedAll ? this.#remote.lacking : undefined;
    if (segment === undefined || segment.nextOffset > keys.end) return false;
    if (segment.nextOffset > keys.tableFrom) {
      this.#builder.saveSoon();
      return false;
    }
    await this.#remote.copy(segment);
    return true;
  }

  async #merge(): Promise<boolean> {
    const context = this.#context;
    const { compaction, folder, keys, reader, replica, signal } = context;
    // A merged file must not take the name of one that the builder has yet to judge.
    const files = this.#builder.hasUsedAll ? filesToMerge(keys.files, reader.logStartOffset) : [];
    const [first, last] = [files[0], files.at(-1)];
    if (first === undefined || last === undefined) return false;
    if (first.end <= reader.logStartOffset) return false;
    const range = {
      ...last,
      compaction,
      from: Offset(Math.max(first.from, reader.logStartOffset)),
    };
    const { merges } = replica.budgets.keys;
    await merges.acquire(signal);
    try {
      keys.replace(files, await writeMerged(context, range, files));
    } finally {
      merges.release();
    }
    for (const file of files) await folder.remove(file);
    return true;
  }
}
