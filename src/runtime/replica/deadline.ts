import type { Cancel } from "../../common/ports.ts";
import type { NodeContext } from "../context.ts";

/**
 * The core's one deadline on a real timer. It moves at almost every message. If it moves to a later
 * time, the running timer fires and is set again, which costs less than a new timer each time.
 */
export class Deadline {
  readonly #context: Pick<NodeContext, "clock" | "scheduler">;
  readonly #reached: () => void;
  #atMs: number | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  #cancel: Cancel | undefined;

  constructor(context: Pick<NodeContext, "clock" | "scheduler">, reached: () => void) {
    this.#context = context;
    this.#reached = reached;
  }

  set(atMs: number): void {
    this.#atMs = atMs;
    if (atMs < this.#timerAtMs) this.#startTimer(atMs);
  }

  stop(): void {
    this.#atMs = undefined;
    this.#cancel?.();
  }

  #startTimer(atMs: number): void {
    const { clock, scheduler } = this.#context;
    this.#cancel?.();
    this.#timerAtMs = atMs;
    this.#cancel = scheduler.after(Math.max(0, atMs - clock.nowMs()), () => {
      this.#timerAtMs = Number.POSITIVE_INFINITY;
      if (this.#atMs === undefined) return;
      if (clock.nowMs() < this.#atMs) this.#startTimer(this.#atMs);
      else {
        this.#atMs = undefined;
        this.#reached();
      }
    });
  }
}
