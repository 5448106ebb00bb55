// This file models the processor of a simulated process, and the event loop that shares it out.

/** The phases of a turn of Node's event loop, in their order. */
const PHASES = ["timer", "io", "deferred"] as const;
export type Phase = (typeof PHASES)[number];

/**
 * The time that each kind of work takes on a whole core. The figures are about those of a real node
 * under a light load, whose code is not optimized yet.
 */
export const COSTS_MS = {
  timer: 0.05,
  /** A message or the answer to a file call arrives. */
  io: 0.15,
  deferred: 0.02,
  /** A core handles an event. */
  step: 0.01,
  /** An effect of a core is carried out, such as a message or a line of the trace. */
  effect: 0.04,
  /** A message is sent to a node or a client. */
  send: 0.15,
  /** A call of a client begins and ends. */
  call: 0.8,
} as const satisfies Record<Phase, number> & Record<string, number>;

export type Work = keyof typeof COSTS_MS;

/**
 * The calls that wait for a process, in the order in which Node runs them. So a process that wakes
 * up sees its expired timers before the messages that would have reset them.
 */
export class WaitingCalls {
  readonly #waiting: Record<Phase, (() => void)[]> = { timer: [], io: [], deferred: [] };
  /** The rest of the current phase, last call first. What arrives now waits for the next turn. */
  #current: (() => void)[] = [];
  #size = 0;
  /** The phase of the latest call. */
  phase: Phase = "deferred";

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  add(call: () => void, phase: Phase): void {
    this.#waiting[phase].push(call);
    this.#size++;
  }

  take(): (() => void) | undefined {
    if (this.isEmpty) return undefined;
    while (this.#current.length === 0) {
      this.phase = PHASES[PHASES.indexOf(this.phase) + 1] ?? PHASES[0];
      this.#current = this.#waiting[this.phase].reverse();
      this.#waiting[this.phase] = [];
    }
    this.#size--;
    return this.#current.pop();
  }
}
