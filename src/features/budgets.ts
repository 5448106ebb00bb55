import { Budget } from "../common/budget.ts";
import { Semaphore } from "../common/semaphore.ts";
import {
  type BudgetOptions,
  type BudgetDependencies,
  ReplicaBudgets,
} from "../replica/budgets/budgets.ts";
import { DEFAULT_REMOTE_CACHE_BYTES } from "../storage/remote/block-cache.ts";
import { CleaningQueue } from "./cleaning-queue.ts";
import { type KeyBudgets, keyBudgets } from "./keys/key-budgets.ts";
import { JobBudget } from "./queues/job-budget.ts";
import { RecordBudget } from "./queues/record-budget.ts";

/** The resources that all logs of a node share, with those that only features use. */
export class NodeBudgets extends ReplicaBudgets {
  readonly keys: KeyBudgets = keyBudgets(this.limits);
  readonly jobs: JobBudget = new JobBudget(this.limits.openJobs);
  readonly jobRecords: RecordBudget;
  readonly decrypted: Budget = new Budget(this.limits.decryptedBytes);
  readonly remoteCache: Budget;
  readonly cleaning: CleaningQueue;
  /**
   * Many uploads that share a slow link would all miss their deadlines. But if only one could run,
   * an upload that hangs would hold up all logs.
   */
  readonly uploads = new Semaphore(4);
  /** The logs that have failed upload one at a time, because the link may be too slow for more. */
  readonly repeatedUploads = new Semaphore(1);

  constructor(options: BudgetOptions, deps: BudgetDependencies) {
    super(options, deps);
    this.jobRecords = new RecordBudget(this.limits, deps.scheduler);
    this.cleaning = new CleaningQueue(options.cleanerThreads);
    this.remoteCache = new Budget(options.remoteCacheBytes ?? DEFAULT_REMOTE_CACHE_BYTES);
  }
}
