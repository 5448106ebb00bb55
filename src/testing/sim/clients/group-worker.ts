import { LogError } from "../../../common/errors.ts";
import { topicOf } from "../../../common/topics.ts";
import type { Log } from "../../../client/log.ts";
import type { LogRecord } from "../../../client/record.ts";
import type { GroupWork } from "../observations/programs-record.ts";
import type { Operations } from "./operations.ts";
import { Program, type Run } from "./program.ts";

export const WORKING_GROUP = "w";

const LEASE_MS = 700;
const CRASH_WITHIN_MS = 15_000;
const SLOW_SHARE = 0.02;
const SLOW_MS = 600;
const FAILING_SHARE = 0.002;

/**
 * A member of a group that runs `work` with several handlers. They end out of order, some of them
 * throw, and the process crashes.
 */
export class GroupWorker extends Program {
  protected logOf({ log }: Run): Log {
    return log;
  }

  /** Returns the history of the log that has a record. */
  protected operationsOf(_record: LogRecord): Operations {
    return this.operations;
  }

  protected async main(run: Run): Promise<void> {
    const { operations, random } = this;
    this.crashWithin(run, CRASH_WITHIN_MS);

    const group = this.logOf(run).group(WORKING_GROUP, {
      leaseMs: LEASE_MS,
      autoCommit: this.oneOf(undefined, { everyMs: 100 }),
      onTrimmed: "skip-to-start",
    });
    const running = new Set<LogRecord>();

    const handle = async (got: LogRecord | LogRecord[]): Promise<void> => {
      const records = [got].flat();
      const [first] = records as [LogRecord];
      const { programs } = this.operationsOf(first);
      const seen: GroupWork = (programs.groupWork ??= { finished: [], overtaken: [] });
      const beside = [...running].filter(({ partition }) => partition === first.partition);
      const keys = new Set(beside.map(({ key }) => key ?? undefined));
      for (const record of records) {
        if (record.key !== null && keys.has(record.key)) seen.overtaken.push(record.offset);
        running.add(record);
      }

      await run.host.sleep(random.next() < SLOW_SHARE ? SLOW_MS : 2 * random.next());
      for (const record of records) running.delete(record);
      if (random.next() < FAILING_SHARE) throw new LogError("ABORTED", "the handler has failed");
      seen.finished.push(...records.map(({ offset }) => offset));
    };

    const options = { concurrency: this.oneOf(1, 4, 16), signal: operations.stopSignal };
    const maxRecords = this.oneOf(undefined, 3, 50);
    await (maxRecords === undefined
      ? group.work(handle, options)
      : group.workBatches(handle, { ...options, maxRecords }));
  }
}

/** Such a member on a whole topic. It belongs to the clients of partition 0. */
export class TopicWorker extends GroupWorker {
  readonly #partitionAt: (partition: number) => Operations;

  constructor(
    name: string,
    partitionAt: (partition: number) => Operations,
    first: Operations,
    thinkMsMax: () => number,
  ) {
    super(name, first, thinkMsMax);
    this.#partitionAt = partitionAt;
  }

  protected override logOf({ client }: Run): Log {
    return client.log(topicOf(this.operations.log.name));
  }

  protected override operationsOf({ partition }: LogRecord): Operations {
    return this.#partitionAt(partition);
  }
}
