import { appendFileSync, existsSync, readFileSync } from "node:fs";
import type { Moment } from "../common/moments.ts";
import { eventOfMoment, type RunEvent } from "../common/test-recording.ts";
import { parseObject } from "../sim/campaign/trace-file.ts";

/** The environment variable with the path of the file, which all nodes of a test share. */
export const MOMENTS_VARIABLE = "CHAOS_MOMENTS";
export const MOMENTS_FILE = "moments.ndjson";

const ROUND_MS = 100;
/** Further moments of a round are merged, so that a busy node does not write for each append. */
const LINES_PER_ROUND = 30;

/**
 * Writes down when a real node has accepted, synced and committed records, which its own output
 * does not say. A line is written at once, so that it survives a kill at that very moment.
 */
export class MomentLog {
  readonly #path: string;
  readonly #merged = new Map<string, RunEvent>();
  #lines = 0;

  constructor(path: string) {
    this.#path = path;
  }

  add(moment: Moment): void {
    const event = eventOfMoment(moment, Date.now());
    if (event === undefined) return;
    if (this.#lines++ === 0) setTimeout(() => this.#endRound(), ROUND_MS).unref();
    if (this.#lines <= LINES_PER_ROUND) return this.#write([event]);
    const key = `${moment.name} ${moment.log}`;
    this.#merged.set(key, mergedWith(this.#merged.get(key), event));
  }

  /** Writes the merged moments. A failpoint calls this before it acts. */
  flush(): void {
    if (this.#merged.size > 0) this.#write([...this.#merged.values()]);
    this.#merged.clear();
  }

  #endRound(): void {
    this.flush();
    this.#lines = 0;
  }

  #write(events: readonly RunEvent[]): void {
    try {
      appendFileSync(this.#path, events.map((event) => `${JSON.stringify(event)}\n`).join(""));
    } catch {
      // The node must not fail because its test cannot be explained.
    }
  }
}

/** Returns the later moment, with the records of both. */
function mergedWith(earlier: RunEvent | undefined, later: RunEvent): RunEvent {
  if (earlier === undefined || later.facts["records"] === undefined) return later;
  const offset = Math.min(Number(earlier.facts["offset"]), Number(later.facts["offset"]));
  const records = Number(later.facts["offset"]) + Number(later.facts["records"]) - offset;
  return { ...later, facts: { ...later.facts, offset, records } };
}

export function readMomentLog(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

/** Returns the events in the text of a moment log, with their times on the driver's clock. */
export function parseMomentLog(text: string): readonly RunEvent[] {
  return text.split("\n").flatMap((line) => {
    const event = parseObject(line) as RunEvent | undefined;
    return event === undefined ? [] : [{ ...event, timeMs: event.timeMs - performance.timeOrigin }];
  });
}
