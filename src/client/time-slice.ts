import type { ClientPorts } from "./calls.ts";

/** Far below every timeout of a client or an embedded node, and far above the cost of a turn. */
const SLICE_MS = 5;

/**
 * Keeps a loop that calls the user's code from starving the event loop. Records that have arrived
 * are delivered through promises alone, so no timer and no message would be handled until the last
 * of them: no heartbeat of a group, no acknowledgement, no step of an embedded node.
 * Before each call of the user's code: `if (slice.isOver) await slice.next()`.
 */
export class TimeSlice {
  readonly #ports: Pick<ClientPorts, "clock" | "scheduler">;
  #endMs: number;

  constructor(ports: Pick<ClientPorts, "clock" | "scheduler">) {
    this.#ports = ports;
    this.#endMs = ports.clock.nowMs() + SLICE_MS;
  }

  get isOver(): boolean {
    return this.#ports.clock.nowMs() >= this.#endMs;
  }

  /** Gives the event loop a whole turn, and begins the next slice. */
  async next(): Promise<void> {
    const { clock, scheduler } = this.#ports;
    // Twice: the first may run in the present turn, before any timer.
    await new Promise<void>((resolve) => scheduler.defer(() => scheduler.defer(resolve)));
    this.#endMs = clock.nowMs() + SLICE_MS;
  }
}
