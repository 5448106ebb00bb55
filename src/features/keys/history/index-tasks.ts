import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { Sequencer } from "../../../common/promises.ts";
import { BackgroundTask, type Failure } from "../../../replica/background-task.ts";
import { filesToMerge } from "../../../storage/keys/key-merge.ts";
import { IndexBuilder } from "./index-builder.ts";
import { type IndexContext, isFault, writeMerged } from "./index-context.ts";
import { RemoteKeys } from "./remote-keys.ts";

/** How long a task pauses after a failure. A corrupt entry may have been repaired by then. */
const RETRY_MS = 200;
/** The pause of a task that nobody waits for. */
const SLOW_RETRY_MS = 5000;

/**
 * A set of tasks that run one at a time, because they use the same part of the index. The failure
 * of one does not affect the others.
 */
interface Lane {
  readonly tasks: BackgroundTask[];
  readonly turns: Sequencer;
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
  readonly #adding: Lane = { tasks: [], turns: new Sequencer() };
  readonly #maintenance: Lane = { tasks: [], turns: new Sequencer() };
  readonly #building: BackgroundTask;
  /** What the work of `#maintenance` depended on when it was last woken. */
  #maintenanceInputs: readonly unknown[] = [];

  /** @param advanced called when the index may have reached a higher offset */
  constructor(context: IndexContext, advanced: () => void) {
    this.#context = context;
    this.#advanced = advanced;
    this.#remote = new RemoteKeys(context);
    this.#builder = new IndexBuilder(context, this.#remote, () => this.wake());
    this.#addTask(this.#adding, () => this.#save(), RETRY_MS);
    this.#building = this.#addTask(this.#adding, () => this.#build(), RETRY_MS);
    this.#addTask(this.#maintenance, () => this.#deleteTrimmed(), RETRY_MS);
    this.#addTask(this.#maintenance, () => this.#copy(), SLOW_RETRY_MS);
    this.#addTask(this.#maintenance, () => this.#merge(), SLOW_RETRY_MS);
  }

  /** The oldest failure that lasts. */
  get failure(): Failure | undefined {
    const failures = this.#tasks.flatMap(({ failure }) => failure ?? []);
    return failures.sort((a, b) => a.sinceMs - b.sinceMs)[0];
  }

  /** The error for the record at the end of the index, if no node has an intact copy of it. */
  get lost(): LogError | undefined {
    const error = this.#building.failure?.error;
    return error?.code === "CORRUPT" ? error : undefined;
  }

  wake(): void {
    this.#wake(this.#adding);
    this.#wakeMaintenance();
  }

  /** Resolves when nothing is written any more. The signal of the context must have aborted. */
  async ended(): Promise<void> {
    await Promise.all(this.#tasks.map((task) => task.stop()));
    this.#builder.leaveBudget();
  }

  /** Saves the table after the end, so that the next start reads no records. */
  async saveRest(): Promise<void> {
    await this.#builder.save().catch((thrown: unknown) => {
      if (!isFault(thrown)) throw thrown;
    });
  }

  get #tasks(): readonly BackgroundTask[] {
    return [...this.#adding.tasks, ...this.#maintenance.tasks];
  }

  #wake({ tasks }: Lane): void {
    if (!this.#context.signal.aborted) for (const task of tasks) task.wake();
  }

  /**
   * Wakes the tasks that maintain the index files, but only if the state that they depend on has
   * changed. Running them needlessly is expensive, because they look at all index files.
   */
  #wakeMaintenance(): void {
    const { keys, reader, replica } = this.#context;
    const { leader, state } = replica;
    const uploadedTo = state.remote?.segments.at(-1)?.nextOffset ?? 0;
    const inputs = [keys.files, reader.logStartOffset, this.#builder.hasUsedAll, leader.term];
    const all = [...inputs, state.remote?.segments, keys.end >= uploadedTo];
    if (all.some((input, at) => input !== this.#maintenanceInputs[at])) {
      this.#wake(this.#maintenance);
    }
    this.#maintenanceInputs = all;
  }

  /** @param run does one step, and returns whether the tasks in `lane` may have more to do */
  #addTask(lane: Lane, run: () => Promise<boolean>, retryMs: number): BackgroundTask {
    const { replica, signal } = this.#context;
    const step = async (): Promise<void> => {
      // Other events run between the steps, and the commits of one turn share a step.
      await new Promise<void>((resolve) => replica.scheduler.defer(resolve));
      try {
        if (await lane.turns.run(async () => !signal.aborted && run())) this.#wake(lane);
      } catch (thrown) {
        if (!isFault(thrown)) throw thrown;
        if (signal.aborted) return;
        // The index can be rebuilt, so turn a fault of its files into a `LogError`, which does not
        // halt the node.
        throw thrown instanceof LogError ? thrown : new LogError("UNAVAILABLE", thrown.message);
      } finally {
        this.#wakeMaintenance();
      }
    };

    const task = new BackgroundTask(replica, { step, retryMs });
    lane.tasks.push(task);
    return task;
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
    // A merged file must not take the name of one that the builder has yet to check.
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
