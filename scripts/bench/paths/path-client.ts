import type { JobLog } from "../jobs/job-log.ts";
import type { NumberedRecord, ReadValue } from "../numbered-records.ts";

/** The role of the only node whose address a reading client gets. */
export type Role = "leader" | "follower";

/** A log that finds the records of a key. All appends go through one producer. */
export interface KeyedLog {
  readonly append: (key: string) => Promise<unknown>;
  /** Appends on the condition that the key has no record. */
  readonly appendIfNew: (key: string) => Promise<unknown>;
  /** Another client follows one key from the start of the log. */
  readonly follow: (key: string) => Promise<AsyncIterator<unknown>>;
}

/** How Balsa reads one record: by offset, by offset without asking the leader, or by key. */
export type ReadCall = "read" | "local read" | "view.get";

/** A log whose records are read one at a time. */
export interface NumberedLog {
  readonly appendBatch: (records: readonly NumberedRecord[]) => Promise<unknown>;
  /** Connects another client. The numbers count from the first record of `appendBatch`. */
  readonly reader: (role: Role, call: ReadCall) => Promise<ReadValue>;
}

type Processor = (records: number) => Promise<() => Promise<void>>;

/** The operations that programs use. A system omits those that it does not support. */
export interface PathClient {
  /** Writes the value under one key, at the leader. */
  readonly append: () => Promise<unknown>;
  /**
   * Lets another client follow the log from its end. The returned function awaits the next record.
   */
  readonly follow: (role: Role) => Promise<() => Promise<unknown>>;
  /** Another client reads the key, linearizably. */
  readonly getter?: (role: Role) => Promise<() => Promise<unknown>>;
  /**
   * Writes the inputs. The returned function reads them and writes one result for each, exactly
   * once.
   */
  readonly processor?: Processor;
  /** Like `processor`, but with one write for many inputs. */
  readonly batchProcessor?: Processor;
  /** Creates a new log. If `keyIndex` is true, the histories of its keys will be read. */
  readonly jobLog?: (keyIndex: boolean) => Promise<JobLog>;
  /** Creates a new log. */
  readonly keyedLog?: () => Promise<KeyedLog>;
  /** Continues the log of `append`. */
  readonly numberedLog?: () => Promise<NumberedLog>;
}

/** Rejects while the cluster has no leader. `addresses` are those of n1, n2 and n3. */
export type OpenPathClient = (
  addresses: readonly string[],
  value: Uint8Array,
) => Promise<PathClient>;
