import type { TraceEvent } from "../common/trace.ts";

const READY: ReadonlySet<string> = new Set(["node.ready", "leader.ready"]);

/**
 * Holds back the line that says that a node is ready until its ports listen, because scripts
 * connect when they read it. The lines after it wait too, so that they keep their order.
 */
export class ReadyLines {
  readonly #print: (event: TraceEvent) => void;
  readonly #held: TraceEvent[] = [];
  #state: "starting" | "listening" | "failed" = "starting";

  constructor(print: (event: TraceEvent) => void) {
    this.#print = print;
  }

  readonly trace = (event: TraceEvent): void => {
    if (this.#state === "listening") return this.#print(event);
    // The process may end right after this event.
    if (event.event === "node.halted") this.startFailed();

    const saysReady = READY.has(event.event);
    if (this.#state === "starting" && (saysReady || this.#held.length > 0)) this.#held.push(event);
    else if (!saysReady) this.#print(event);
  };

  portsListen(): void {
    this.#release("listening");
  }

  startFailed(): void {
    this.#release("failed");
  }

  #release(state: "listening" | "failed"): void {
    this.#state = state;
    for (const event of this.#held.splice(0)) this.trace(event);
  }
}
