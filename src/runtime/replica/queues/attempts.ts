// This file has the rules that decide what becomes of a job after an attempt has gone wrong.
import type {
  Holder,
  NextStep,
  Release,
  StoredText,
} from "../../../statemachine/queue-controls.ts";
import type { OpenJob } from "../../../statemachine/queues.ts";
import type { WorkerOptions } from "./queues-api.ts";

/** The delay stops doubling at this length, unless the first delay is longer. */
const LONGEST_DOUBLED_DELAY_MS = 3_600_000;
/** A job runs alone once its worker has disappeared this often. */
const SUSPICIOUS_CRASHES = 2;

const CRASH_ERROR = "its worker ended or fell silent";

/** The handler has failed, or has run out of time. Crashes do not count against such a job. */
export function afterFailure(job: OpenJob, error: StoredText, worker: WorkerOptions): Release {
  // A dead letter that cannot be written must not be lost, so the job waits for an operator.
  if (job.step === "bury") return { ...unchanged(job), step: "park", error };
  const counted = { ...unchanged(job), failures: job.failures + 1, error };
  if (counted.failures >= worker.maxAttempts) return { ...counted, step: deadStep(worker) };
  const { retryDelayMs } = worker;
  const doubledMs = retryDelayMs * 2 ** Math.min(job.failures, 32);
  const delayMs = Math.max(retryDelayMs, Math.min(doubledMs, LONGEST_DOUBLED_DELAY_MS));
  return { ...counted, step: runStep(counted, worker), delayMs };
}

/**
 * The worker has disappeared while it ran the job. Any of its jobs may have killed it, so only a
 * job that ran alone can die of that.
 */
export function afterCrash(job: OpenJob, holder: Holder, ranAlone: boolean): Release {
  if (job.step === "bury") return unchanged(job);
  const counted = { ...unchanged(job), crashes: job.crashes + 1, error: CRASH_ERROR };
  const isDead = ranAlone && counted.failures + counted.crashes >= holder.maxAttempts;
  return { ...counted, step: isDead ? deadStep(holder) : runStep(counted, holder) };
}

/** An operator gives a parked job all its attempts again. */
export function afterRetry({ offset }: OpenJob): Release {
  return { offset, step: "run", delayMs: 0, failures: 0, crashes: 0 };
}

/** Releases a job without holding anything against it. */
export function unchanged({ crashes, failures, offset, step }: OpenJob): Release {
  return { offset, step, delayMs: 0, failures, crashes };
}

function runStep({ crashes, failures }: Release, { maxAttempts }: Limits): NextStep {
  const isLastAttempt = failures + crashes + 1 >= maxAttempts;
  return crashes >= SUSPICIOUS_CRASHES || (crashes > 0 && isLastAttempt) ? "runAlone" : "run";
}

function deadStep({ deadLetters }: Limits): NextStep {
  return deadLetters === undefined ? "park" : "bury";
}

type Limits = Pick<Holder, "deadLetters" | "maxAttempts">;
