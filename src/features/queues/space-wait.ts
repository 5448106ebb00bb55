import type { LogError } from "../../common/errors.ts";
import { lackOfSpace } from "../../replica/appends/proposed-entries.ts";
import type { FeatureContext } from "../context.ts";
import type { JoinedWorker } from "./joined-worker.ts";

/** How often a queue checks whether the disks have free space again. */
const LOOK_EVERY_MS = 1000;

/** Tracks which writes of a queue wait for disk space, and tells the workers. */
export class SpaceWait {
  /** A message that says what waits for disk space and why. Undefined if nothing waits. */
  reason: string | undefined;
  readonly #context: FeatureContext;
  readonly #lackOfRoom: () => LogError | undefined;
  #refusesResults = false;
  /**
   * The log that stores copies of failed jobs (dead letters) is on the same disks, so it refuses
   * records if they are low. It does not if only this log is held, and the letters may free it.
   */
  #refusesLetters = false;
  /** The kinds of records that have had to wait since the disks became nearly full. */
  readonly #waiting = new Set<"results" | "dead letters">();

  /** @param lackOfRoom returns why this log refuses records while the others take them */
  constructor(context: FeatureContext, lackOfRoom: () => LogError | undefined) {
    this.#context = context;
    this.#lackOfRoom = lackOfRoom;
  }

  /** Checks the disk space before jobs are assigned, and returns the time of the next check. */
  look(workers: readonly JoinedWorker[], nowMs: number): number {
    const ofDisks = lackOfSpace(this.#context, "ordinary");
    const lack = ofDisks ?? this.#lackOfRoom();
    if (lack === undefined && !this.#refusesResults) return Number.POSITIVE_INFINITY;

    this.#refusesResults = lack !== undefined;
    this.#refusesLetters = ofDisks !== undefined;
    if (!this.#refusesResults) this.#waiting.delete("results");
    if (!this.#refusesLetters) this.#waiting.delete("dead letters");
    const what = this.#whatWaits();
    this.reason = lack && what && `${what}, because ${lack.message}`;

    for (const worker of workers) {
      worker.endTimeLimits();
      worker.stream?.waitsForSpace(this.reason);
    }

    return workers.length > 0 || what !== undefined
      ? nowMs + LOOK_EVERY_MS
      : Number.POSITIVE_INFINITY;
  }

  /** Returns whether records of this kind must wait for disk space. If so, notes that they wait. */
  holdsBack(kind: "results" | "dead letters"): boolean {
    const isRefused = kind === "results" ? this.#refusesResults : this.#refusesLetters;
    if (isRefused) this.#waiting.add(kind);
    return isRefused;
  }

  #whatWaits(): string | undefined {
    if (lackOfSpace(this.#context, "allowance") !== undefined) {
      return "no job can be started or closed";
    }
    if (this.#waiting.size === 0) return undefined;
    return `${[...this.#waiting].join(" and ")} cannot be stored`;
  }
}
