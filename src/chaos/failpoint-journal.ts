import { randomUUID } from "node:crypto";
import { closeSync, openSync, readSync, writeSync } from "node:fs";
import {
  ArmedFailpoints,
  FailpointCounter,
  type FailpointRule,
  type Moment,
} from "../common/moments.ts";

/** The environment variable with the path of the journal, which each node's shim reads. */
export const JOURNAL_VARIABLE = "CHAOS_FAILPOINTS";
export const JOURNAL_FILE = "failpoints.ndjson";
/** The shim is always the built file, even if this one runs from `src/` or a bundle. */
const SHIM = new URL("../../dist/chaos/failpoint-shim.js", import.meta.url).href;
export const FAILPOINT_SHIM_FLAG: string = `--import=${SHIM}`;

const POLL_MS = 10;

/** A line of the journal. A `disarm` or a `takeOver` has the id of the line that it answers. */
type Line = { readonly id: string } & (
  | { readonly kind: "arm"; readonly rule: FailpointRule }
  | { readonly kind: "disarm" | "takeOver" }
  | { readonly kind: "pass"; readonly moment: Moment; readonly wallMs: number }
);

interface OwnFailpoint {
  readonly counter: FailpointCounter;
  readonly fire: (moment: Moment) => void;
}

/**
 * The failpoints of a cluster of real processes. The nodes and their parent (the "driver") append
 * lines to one file, and each of them applies all lines in the file's order. So they agree on the
 * occurrence at which a failpoint fires, without waiting for each other. That also works while the
 * driver is blocked, and a node that restarts learns what is armed.
 */
export class FailpointJournal extends ArmedFailpoints {
  readonly path: string;
  /** During a `fire`, this is the time of its moment, in milliseconds since 1970. */
  passedAtMs = 0;
  #file: number | undefined;
  #readTo = 0;
  readonly #buffer = Buffer.alloc(64 << 10);
  readonly #unapplied: Line[] = [];
  readonly #counters = new Map<string, FailpointCounter>();
  /** The armed failpoints of this process, by the id of their line. */
  readonly #own = new Map<string, OwnFailpoint>();
  /** The rule that has fired at each line, until the driver takes over. */
  readonly #fired = new Map<string, FailpointRule>();
  #polling: NodeJS.Timeout | undefined;

  constructor(path: string) {
    super();
    this.path = path;
    this.#file = openSync(path, "a+", 0o600);
  }

  /**
   * Arms a failpoint on all nodes at once. If its action is `pause`, the node waits only until
   * `fire` has returned, so `fire` must send SIGSTOP. A node that stopped itself would be woken by
   * the next SIGCONT of a throttle.
   */
  override arm(counter: FailpointCounter, fire: (moment: Moment) => void): void {
    const id = randomUUID();
    this.#own.set(id, { counter, fire });
    this.#append({ id, kind: "arm", rule: counter.rule });
  }

  /** If a node has reached the failpoint just before, this still calls its `fire`. */
  override disarm(counter: FailpointCounter): void {
    const [id] = [...this.#own].find(([, own]) => own.counter === counter) ?? [];
    if (id !== undefined) this.#append({ id, kind: "disarm" });
  }

  disarmAll(): void {
    for (const id of [...this.#own.keys()]) this.#append({ id, kind: "disarm" });
  }

  /** Reports a moment of this node. With the action `pause`, it blocks as `arm` describes. */
  override pass(moment: Moment): FailpointRule | undefined {
    this.update();
    if (!this.rules.some((rule) => rule.moment === moment.name)) return undefined;
    const id = randomUUID();
    this.#append({ id, kind: "pass", moment, wallMs: Date.now() });
    const rule = this.#fired.get(id);
    while (this.#fired.get(id)?.action === "pause") {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
      this.update();
    }
    return rule;
  }

  /** Applies the lines that other processes have appended. */
  update(): void {
    while (this.#readLines());
    // A `fire` may call this method again, so the waiting lines are not in a local variable.
    for (let line; (line = this.#unapplied.shift()); ) this.#apply(line);
    if (this.#own.size > 0 && this.#file !== undefined)
      this.#polling ??= setInterval(() => this.update(), POLL_MS).unref();
    else this.#stopPolling();
  }

  close(): void {
    this.#stopPolling();
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #apply(line: Line): void {
    const { id } = line;
    switch (line.kind) {
      case "arm": {
        const own = this.#own.get(id);
        const counter = own?.counter ?? new FailpointCounter(line.rule);
        this.#counters.set(id, counter);
        return super.arm(counter, (moment) => {
          this.#own.delete(id);
          own?.fire(moment);
        });
      }
      case "disarm": {
        const counter = this.#counters.get(id);
        this.#own.delete(id);
        return counter && super.disarm(counter);
      }
      case "pass": {
        this.passedAtMs = line.wallMs;
        const isDriver = this.#own.size > 0;
        const rule = super.pass(line.moment);
        if (rule === undefined) return;
        if (!isDriver) this.#fired.set(id, rule);
        else if (rule.action === "pause") this.#append({ id, kind: "takeOver" });
        return;
      }
      case "takeOver":
        return void this.#fired.delete(id);
    }
  }

  #append(line: Line): void {
    // The first newline ends the torn line of a process that was killed while it wrote.
    if (this.#file !== undefined) writeSync(this.#file, `\n${JSON.stringify(line)}\n`);
    this.update();
  }

  /** Reads whole lines into `unapplied`, and returns whether there were any. */
  #readLines(): boolean {
    if (this.#file === undefined) return false;
    const length = readSync(this.#file, this.#buffer, 0, this.#buffer.length, this.#readTo);
    const whole = this.#buffer.subarray(0, length).lastIndexOf("\n") + 1;
    this.#readTo += whole;
    for (const text of this.#buffer.toString("utf8", 0, whole).split("\n"))
      try {
        if (text !== "") this.#unapplied.push(JSON.parse(text) as Line);
      } catch {
        // All processes skip a torn line alike.
      }
    return whole > 0;
  }

  #stopPolling(): void {
    clearInterval(this.#polling);
    this.#polling = undefined;
  }
}
