import { LogError } from "../common/errors.ts";
import type { StateContext } from "./state-context.ts";
import { type Caller, WaitingCallers } from "./waiting-callers.ts";

interface HeldAppend extends Caller {
  write(): void;
}

/** How many records `apply` has yet to get. */
interface Backlog {
  /** Counts up to this node's last append. */
  own(): number;
  /** Counts the later records of other clients too. */
  whole(): number;
}

/** This many appends may be under way before the first `apply` has shown its speed. */
const UNMEASURED_APPENDS = 16;
/** The own backlog may take this share of an append's time. Other nodes fill the same log. */
const OWN_SHARE = 0.25;
/** The whole backlog may take nearly all of it, or a steady importer would starve the program. */
const WHOLE_SHARE = 0.9;
/** An append is held for this share of its time at most. It needs the rest to be committed. */
const HOLDING_SHARE = 0.9;
/** After a pause of this length the sample begins again, because other commands may follow. */
const IDLE_MS = 1000;
/** Beyond this size the sample is halved, so that it follows a change of speed. */
const RECENT = { records: 1024, ms: 4000 };

/**
 * Paces appends to the speed of `apply`. They are held back in order until the backlog is short
 * enough. One is refused only after it has waited for most of its time.
 */
export class AppendAdmission {
  readonly #context: StateContext;
  readonly #backlog: Backlog;
  readonly #held: WaitingCallers<HeldAppend>;
  #sample = { records: 0, ms: 0 };
  #measuredAtMs = 0;

  constructor(context: StateContext, backlog: Backlog) {
    this.#context = context;
    this.#backlog = backlog;
    this.#held = new WaitingCallers(context);
  }

  /** Notes how long one call of `apply` has taken. */
  measure(tookMs: number): void {
    const nowMs = this.#context.clock.nowMs();
    if (nowMs - tookMs - this.#measuredAtMs > IDLE_MS) this.#sample = { records: 0, ms: 0 };
    this.#measuredAtMs = nowMs;
    const sample = this.#sample;
    if (sample.records > RECENT.records || sample.ms > RECENT.ms) {
      sample.records /= 2;
      sample.ms /= 2;
    }
    sample.records++;
    sample.ms += tookMs;
  }

  /** Whether an append may be written at once. */
  admits(timeoutMs: number): boolean {
    return this.#held.all.size === 0 && this.#hasRoom(timeoutMs);
  }

  /**
   * Calls `write` when there is room.
   * @throws LogError BACKPRESSURE or TIMEOUT if it was not called
   */
  hold<T>(timeoutMs: number, write: () => Promise<T>): Promise<T> {
    const { clock } = this.#context;
    return new Promise((resolve, reject) => {
      this.#held.add({
        endMs: clock.nowMs() + timeoutMs * HOLDING_SHARE,
        late: () => this.#refusal(timeoutMs),
        write: () => resolve(write()),
        reject,
      });
    });
  }

  /** Writes the held appends for which there is room now. */
  release(): void {
    for (const append of this.#held.all) {
      if (!this.#hasRoom(append.endMs - this.#context.clock.nowMs())) return;
      this.#held.delete(append);
      append.write();
    }
  }

  refuse(error: LogError): void {
    this.#held.rejectAll(error);
  }

  #hasRoom(leftMs: number): boolean {
    return (
      this.#fits(this.#backlog.own(), leftMs * OWN_SHARE) &&
      this.#fits(this.#backlog.whole(), leftMs * WHOLE_SHARE)
    );
  }

  #fits(backlog: number, limitMs: number): boolean {
    if (backlog === 0) return true;
    if (this.#sample.records === 0 && backlog >= UNMEASURED_APPENDS) return false;
    return this.#timeFor(backlog) <= limitMs;
  }

  /** A running method is expected to need as long again as it has taken so far. */
  #timeFor(count: number): number {
    const { ms, records } = this.#sample;
    return this.#context.calls.runningMs + (records === 0 ? 0 : (count * ms) / records);
  }

  #refusal(timeoutMs: number): LogError {
    const { calls, log, node, progress } = this.#context;
    if (progress.hasReached(log.highWatermark) || !node.defaultLog.healthy) {
      return new LogError(
        "TIMEOUT",
        `the record is not written, because the earlier appends of ${node.nodeId} are still ` +
          "waiting to be committed to the default log",
        { hint: "a majority of the nodes must be up; run `balsa check`" },
      );
    }

    const busy = calls.whyBusy === undefined ? "" : `, and ${calls.whyBusy}`;
    return new LogError(
      "BACKPRESSURE",
      `the record is not written, because ${node.nodeId} would not apply it within ` +
        `${timeoutMs} ms: its state has a backlog of ${this.#backlog.whole()}${busy}`,
      { hint: "append it again later; if this lasts, run `balsa check`" },
    );
  }
}
