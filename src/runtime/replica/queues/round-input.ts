import type { Random } from "../../../common/ports.ts";
import type { OpenJob } from "../../../statemachine/open-jobs.ts";
import type { StoredText } from "../../../statemachine/queue-controls.ts";
import type { Queue } from "../../../statemachine/queues.ts";
import type { WorkerHealth } from "./worker-health.ts";
import type { KnownRecords } from "./job-records.ts";
import type { JobSchedule, Moment } from "./job-schedule.ts";
import type { JoinedWorker } from "./joined-worker.ts";
import type { SpaceWait } from "./space-wait.ts";

/**
 * Everything from which the leader plans a round, taken while no entry of the queue is in flight.
 */
export interface RoundInput extends Moment {
  readonly queue: Queue;
  /** The log's cluster version, which decides what fields a deal may have. */
  readonly clusterVersion: number;
  /** The workers, beginning with the one that has waited longest for a job. */
  readonly workers: readonly JoinedWorker[];
  readonly health: WorkerHealth;
  readonly schedule: JobSchedule;
  readonly space: Pick<SpaceWait, "holdsBack">;
  /** The records of the jobs. Undefined while no worker is connected. */
  readonly records: KnownRecords | undefined;
  /** The most open jobs that the queue's window and the node's limit allow. */
  readonly maxOpenJobs: number;
  /** A round stops taking outcomes from workers when they reach this size. */
  readonly roundBytes: number;
  /** A round examines at most this many open jobs, and opens at most this many that must wait. */
  readonly roundJobs: number;
  readonly random: Random;
  /** Returns the time at which a held job was dealt, on the same clock as `nowMs`. */
  sinceMs(job: OpenJob): number;
  seal(text: string): StoredText;
}
