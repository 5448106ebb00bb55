import { printable } from "../common/text/printable.ts";
import type { ProgramState } from "../common/scene/test-recording.ts";
import type { TraceFacts } from "../common/trace.ts";
import { type CallSite, sourceLineOf } from "./call-site.ts";
import { isRecord, valuesText } from "./value-text.ts";

/** Adds the outcome to a call that has been recorded. */
export interface RecordedCall {
  returned(value: unknown): void;
  threw(thrown: unknown): void;
}

interface Crash {
  /** A text such as `after db.save()`. */
  readonly when?: string | undefined;
  readonly site?: CallSite | undefined;
}

type AddEvent = (event: string, facts: TraceFacts) => void;

/**
 * Notes what one of the test's programs does. Values become text at once, because the program may
 * change them later.
 */
export class ProgramRecorder {
  readonly #program: string;
  readonly #add: AddEvent;

  constructor(name: string, add: AddEvent) {
    this.#program = printable(name);
    this.#add = add;
  }

  started(): void {
    this.#became("running", "starts");
  }

  finished(): void {
    this.#became("done", "ends");
  }

  crashed({ when, site }: Crash = {}): void {
    const line = site === undefined ? undefined : sourceLineOf(site);
    const text = when === undefined ? "crashes" : `crashes ${when}`;
    this.#became("crashed", line === undefined ? text : `${text}, at ${line}`);
  }

  /** Notes the records or jobs in a result of the call `what`. Other results are ignored. */
  received(what: string, result: unknown): void {
    const records = recordsIn(result);
    if (records.length === 0) return;
    const count = records.length === 1 ? "" : `${records.length} records, `;
    const text = `receives ${count}${valuesText(records)}`;
    this.#add("test.work", { program: this.#program, text, what });
  }

  /** Notes a call such as `db.save`. */
  called(name: string, args: readonly unknown[]): RecordedCall {
    const call = `calls ${printable(name.replace(/\(\)$/, ""))}(${valuesText(args)})`;
    const facts = { program: this.#program, text: call };
    this.#add("test.work", facts);
    return {
      returned: (value) => {
        if (value !== undefined) facts.text = `${call}, which returns ${valuesText([value])}`;
      },
      threw: (thrown) => {
        facts.text = `${call}, which throws ${valuesText([thrown])}`;
      },
    };
  }

  #became(state: ProgramState, text: string): void {
    const event = state === "crashed" ? "test.fault" : "test.step";
    this.#add(event, { program: this.#program, text: printable(text), state });
  }
}

/** Finds the records in a record, a page or an array of records, or the result of an iterator. */
function recordsIn(result: unknown): readonly unknown[] {
  if (typeof result !== "object" || result === null) return [];
  if (isRecord(result)) return [result];
  const field = (name: string): unknown => Object.getOwnPropertyDescriptor(result, name)?.value;
  const inner: unknown = field("done") === false ? field("value") : (field("records") ?? result);
  const items: readonly unknown[] = Array.isArray(inner) ? inner : [inner];
  return isRecord(items[0]) ? items : [];
}
