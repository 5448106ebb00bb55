import type { Deal, NextStep } from "../../../statemachine/queue-controls.ts";
import type { OpenJob } from "../../../statemachine/queues.ts";
import type { JoinedWorker } from "./joined-worker.ts";

interface Load {
  readonly worker: JoinedWorker;
  running: number;
  /** Whether the worker has a job that must run alone, or is being emptied for one. */
  isReserved: boolean;
  readonly given: number[];
}

/** Chooses the workers for the jobs of one deal. */
export class JobAssigner {
  readonly #loads: readonly Load[];
  #free = 0;

  /**
   * @param workers the workers, beginning with the one that has waited longest for a job
   * @param jobsOf returns the jobs that a worker still holds after this deal
   */
  constructor(
    workers: readonly JoinedWorker[],
    jobsOf: (worker: JoinedWorker) => readonly OpenJob[],
  ) {
    const available = workers.filter(({ isAvailable }) => isAvailable);
    this.#loads = available.map((worker) => {
      const jobs = jobsOf(worker);
      const isReserved = jobs.some(({ step }) => step === "runAlone");
      return { worker, running: jobs.length, isReserved, given: [] };
    });
    for (const load of this.#loads) this.#free += freeOf(load);
  }

  get isFull(): boolean {
    return this.#free === 0;
  }

  get given(): Deal["give"] {
    const loads = this.#loads.filter(({ given }) => given.length > 0);
    return loads.map(({ given, worker }) => ({ holder: worker.holder, offsets: given }));
  }

  /** Gives a job to the least busy worker that can take it, if there is one. */
  give(offset: number, step: NextStep): void {
    if (this.isFull) return;
    if (step === "runAlone") return this.#giveAlone(offset);
    const canTake = (load: Load): boolean =>
      freeOf(load) > 0 && (step !== "bury" || load.worker.options.deadLetters !== undefined);
    const load = this.#leastBusy(canTake);
    if (load === undefined) return;
    load.given.push(offset);
    load.running++;
    this.#free--;
  }

  /** If no worker is idle, one gets no more jobs until it is. The others continue. */
  #giveAlone(offset: number): void {
    const load = this.#leastBusy(({ isReserved }) => !isReserved);
    if (load === undefined) return;
    if (load.running > 0 && this.#loads.some(({ isReserved }) => isReserved)) return;
    this.#free -= freeOf(load);
    load.isReserved = true;
    if (load.running === 0) load.given.push(offset);
  }

  #leastBusy(canTake: (load: Load) => boolean): Load | undefined {
    let best: Load | undefined;
    for (const load of this.#loads)
      if (canTake(load) && (best === undefined || shareOf(load) < shareOf(best))) best = load;
    return best;
  }
}

function freeOf({ isReserved, running, worker }: Load): number {
  return isReserved ? 0 : Math.max(0, worker.options.places - running);
}

function shareOf({ running, worker }: Load): number {
  return running / worker.options.places;
}
