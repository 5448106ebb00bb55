import type { LogError } from "../../../common/errors.ts";
import { allowManyListeners } from "../../../common/many-listeners.ts";
import { partitionOf } from "../../../common/partition-name.ts";
import type {
  AppendOperation,
  KeyRead,
  ReadOperation,
  RunRecord,
  TrimCommand,
} from "../observations/history.ts";
import type { ProgramsRecord } from "../observations/programs-record.ts";
import type { ClientEvent } from "../rare-states/list.ts";
import type { SimLog } from "../cluster/sim-log.ts";
import type { Simulation } from "../cluster/simulation.ts";
import type { DrawnBatch } from "./batch.ts";
import { KEYED_TOPIC } from "./keyed-topic.ts";

/**
 * How long a consumer may take to read each record of its backlog. In runs with the smallest size
 * limits, each record costs a round trip or a read from remote storage.
 */
const BACKLOG_MS_PER_RECORD = 50;

/** The history of the requests that the clients of one log have made, with the answers. */
export class Operations {
  readonly simulation: Simulation;
  readonly log: SimLog;
  readonly appends: AppendOperation[] = [];
  readonly reads: ReadOperation[] = [];
  readonly keyReads: KeyRead[] = [];
  /** All trims that an operator has requested, successful or not. */
  readonly trims: TrimCommand[] = [];
  readonly programs: ProgramsRecord = { deliveries: [], imports: [], printed: [], surprises: [] };
  /** Receives every client event that the run counts. */
  report: (event: ClientEvent) => void = () => undefined;
  /** The offset after the last record that was acknowledged to any client. */
  acknowledgedEnd = 0;
  readonly #stop = new AbortController();

  constructor(simulation: Simulation, log: SimLog) {
    this.simulation = simulation;
    this.log = log;
    // A program that crashes leaves its listener behind.
    allowManyListeners(this.#stop.signal);
  }

  get history(): Pick<RunRecord, "appends" | "reads" | "keyReads" | "programs"> {
    const { appends, reads, keyReads, programs } = this;
    return { appends, reads, keyReads, programs };
  }

  /** The time that a consumer is allowed for reading all acknowledged records. */
  get backlogMs(): number {
    return this.acknowledgedEnd * BACKLOG_MS_PER_RECORD;
  }

  get nowMs(): number {
    return this.simulation.time.nowMs;
  }

  /** The keys that the log's records may have. Undefined if they have none. */
  get keys(): readonly string[] | undefined {
    const { partition, topic } = partitionOf(this.log.name);
    if (topic === KEYED_TOPIC.name) return KEYED_TOPIC.keys[partition]?.slice(0, -1);

    const { keys: length } = this.simulation.options;
    return length === undefined ? undefined : Array.from({ length }, (_, at) => `k${at + 1}`);
  }

  /** True once a client has asked to delete the log. */
  get mayBeDeleted(): boolean {
    const { catalogueChanges } = this.simulation;
    return catalogueChanges.some(({ kind, id }) => kind === "delete" && id === this.log.id);
  }

  get stopped(): boolean {
    return this.#stop.signal.aborted;
  }

  get stopSignal(): AbortSignal {
    return this.#stop.signal;
  }

  stop(): void {
    this.#stop.abort();
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.simulation.time.plan(ms, resolve);
    });
  }

  /** Adds an append of unknown outcome to the history. */
  beginAppend(
    client: string,
    { values, keys, deletes }: DrawnBatch,
    sequence?: number,
    expectedOffset?: number,
  ): AppendOperation {
    const operation: AppendOperation = {
      client,
      values,
      keys,
      deletes,
      invokedMs: this.nowMs,
      settledMs: undefined,
      outcome: "unknown",
      offset: undefined,
      sequence,
      expectedOffset,
    };
    this.appends.push(operation);
    return operation;
  }

  acknowledge(operation: AppendOperation, offset: number): void {
    // The append was acknowledged before. The earlier time is kept because it is the stricter
    // bound.
    if (operation.offset === offset) return;
    operation.outcome = "acknowledged";
    operation.offset = offset;
    operation.settledMs = this.nowMs;
    this.acknowledgedEnd = Math.max(this.acknowledgedEnd, offset + operation.values.length);
    this.report("append.acknowledged");
  }

  /** Records the error of an append that will not be sent again. */
  reject(operation: AppendOperation, { outcome }: LogError): void {
    operation.outcome = outcome;
    operation.settledMs = this.nowMs;
  }
}
