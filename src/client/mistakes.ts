import { nearest } from "../common/nearest.ts";
import { classOf, kindOf } from "./append-arguments.ts";

/**
 * The names that options of the type `T` may have, each with what is checked of its value. The
 * compiler refuses a list that lacks a name of the type, or of a nested one.
 */
export type Names<T> = { readonly [Name in NameIn<T>]: RuleFor<NonNullable<ValueIn<T, Name>>> };

/** These two also work for a union of types, such as `From`. */
type NameIn<T> = T extends unknown ? keyof T & string : never;
type ValueIn<T, Name> = T extends unknown ? (Name extends keyof T ? T[Name] : never) : never;

type NestedIn<V> = Exclude<
  Extract<V, object>,
  AbortSignal | Date | Uint8Array | readonly unknown[] | ((...args: never) => unknown)
>;

/** `"opaque"`: an object that is not a set of options, or whose names other code checks. */
type RuleFor<V> = [NestedIn<V>] extends [never]
  ? [V] extends [boolean]
    ? "boolean"
    : [V] extends [string]
      ? string extends V
        ? true
        : true | { readonly oneOf: Record<V, true> }
      : true
  : Names<NestedIn<V>> | "opaque";

type Rule = true | "boolean" | "opaque" | AnyNames;

/** The names of any type. */
export interface AnyNames {
  readonly [name: string]: Rule;
}

const alternatives = new WeakSet<object>();

/** Marks names of which only one counts: the first in this list that is given. */
export function onlyOneOf<List extends AnyNames>(names: List): List {
  alternatives.add(names);
  return names;
}

/** For each method, the names of each argument that is an object, and `true` for the others. */
export type Signatures<Api> = {
  readonly [Method in keyof Api]: Api[Method] extends (...args: infer Args) => unknown
    ? { readonly [At in keyof Args]-?: RuleFor<NonNullable<Args[At]>> }
    : never;
};

/** How many mistakes of one call are reported, and so remembered. */
const MAX_MISTAKES = 20;
const MAX_NAME_LENGTH = 64;

/**
 * Reports what a program says and Balsa does not follow, each mistake once. Plain JavaScript has no
 * compiler that would find it, and an error would break a program that works.
 */
export class Mistakes {
  readonly #warn: (text: string) => void;
  readonly #reported = new Map<string, Set<string>>();

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  /** @param call as the user wrote it: `tail()` */
  report(call: string, mistake: string, text: () => string): void {
    if (this.#isNew(call, mistake)) this.#emit(call, text());
  }

  /** Reports unknown names in `given`, and values that would count as absent. */
  checkOptions(call: string, given: unknown, names: AnyNames, path = ""): void {
    if (given === undefined || given === null) return;
    if (!isOptions(given)) {
      const place = path === "" ? "its options" : `"${path.slice(0, -1)}"`;
      const text = () => `ignores ${kindOf(given)} as ${place}. Write { ${listOf(names)} }.`;
      return this.report(call, path, text);
    }
    let hasUnknown = false;
    for (const name in given) {
      const rule = Object.hasOwn(names, name) ? names[name] : undefined;
      if (rule === undefined) hasUnknown = true;
      else if (rule !== true) this.#checkValue(call, path + name, given[name], rule);
    }
    // A record, an entry or an acknowledgement may stand for `{ offset }`.
    const isPlace = hasUnknown && "offset" in names && ("term" in given || "value" in given);
    if (isPlace) return;
    if (hasUnknown) this.#reportNames(call, given, names, path);
    if (alternatives.has(names)) this.#reportSurplus(call, given, names, path);
  }

  /** Reports the fields of a record that are not stored. */
  checkFields(record: object, names: AnyNames): void {
    const fields = this.#newNames("a record", record as Record<string, unknown>, names, "");
    if (fields.length === 0) return;
    const meant = nearestOf(fields, names);
    const verb = fields.length === 1 ? "is" : "are";
    this.#emit(
      "a record",
      `has only key, value and headers, so ${quoted(fields)} ${verb} not stored. ` +
        (meant === undefined ? "" : `Did you mean "${meant}"? `) +
        "To store a whole object, append { value: object } with codecs.json().",
    );
  }

  /** The same object, whose methods check their arguments first. @param prefix `admin.` */
  checking<Api extends object>(prefix: string, api: Api, signatures: Signatures<Api>): Api {
    const methods = Object.entries(api as Record<string, (...args: unknown[]) => unknown>);
    const checked = methods.map(([name, method]) => {
      const call = `${prefix}${name}()`;
      const rules = signatures[name as keyof Api] as readonly Rule[];
      const checkedMethod = (...args: unknown[]): unknown => {
        for (const [at, rule] of rules.entries())
          if (typeof rule === "object" && typeof args[at] !== "string")
            this.checkOptions(call, args[at], rule);
        return method(...args);
      };
      return [name, checkedMethod];
    });
    return Object.fromEntries(checked) as Api;
  }

  #checkValue(call: string, name: string, value: unknown, rule: Exclude<Rule, true>): void {
    if (rule === "opaque" || value === undefined || value === null) return;
    const choices = rule === "boolean" ? undefined : (rule["oneOf"] as AnyNames | undefined);
    if (rule !== "boolean" && choices === undefined) {
      // Such an option may also be a word or a switch: `from: "end"`, `retry: false`.
      if (typeof value !== "string" && typeof value !== "boolean")
        this.checkOptions(call, value, rule, `${name}.`);
      return;
    }
    const isText = typeof value === "string";
    if (choices ? isText && Object.hasOwn(choices, value) : typeof value === "boolean") return;
    this.report(call, name, () => {
      const right = choices ? quoted(Object.keys(choices), " or ") : "true or false";
      const shown = isText ? quoted([value]) : kindOf(value);
      return `does not know ${shown} as "${name}". Give ${right}.`;
    });
  }

  #reportNames(call: string, given: Record<string, unknown>, names: AnyNames, path: string): void {
    const unknown = this.#newNames(call, given, names, path);
    if (unknown.length === 0) return;
    const advice = unknown.map(
      (name) => adviceFor(name, names) ?? `The names are ${listOf(names)}.`,
    );
    const options = unknown.length === 1 ? "option" : "options";
    const shown = quoted(unknown.map((name) => path + name));
    this.#emit(call, `ignores the ${options} ${shown}. ${[...new Set(advice)].join(" ")}`);
  }

  #reportSurplus(
    call: string,
    given: Record<string, unknown>,
    names: AnyNames,
    path: string,
  ): void {
    const present = Object.keys(names).filter((name) => given[name] !== undefined);
    const [first = "", ...others] = present.map((name) => path + name);
    if (others.length === 0) return;
    const text = () => `ignores ${quoted(others)}, because "${first}" is given. Give only one.`;
    this.report(call, others.join(), text);
  }

  /** A name whose value is undefined says nothing, so nothing is lost with it. */
  #newNames(call: string, given: Record<string, unknown>, names: AnyNames, path: string): string[] {
    return Object.keys(given).filter(
      (name) =>
        !Object.hasOwn(names, name) && given[name] !== undefined && this.#isNew(call, path + name),
    );
  }

  #isNew(call: string, mistake: string): boolean {
    let reported = this.#reported.get(call);
    if (reported === undefined) this.#reported.set(call, (reported = new Set()));
    const short = mistake.slice(0, MAX_NAME_LENGTH);
    if (reported.size >= MAX_MISTAKES || reported.has(short)) return false;
    reported.add(short);
    return true;
  }

  #emit(call: string, text: string): void {
    const isLast = this.#reported.get(call)?.size === MAX_MISTAKES;
    this.#warn(
      `${call} ${text}${isLast ? " Further mistakes of this kind are not reported." : ""}`,
    );
  }
}

/** An object literal or an instance of the program's own class, and not a signal or an array. */
function isOptions(value: NonNullable<unknown>): value is Record<string, unknown> {
  return typeof value === "object" && (value.constructor === Object || classOf(value) === "Object");
}

/** What other calls and other libraries call an option, its name here, and how it is written. */
const SYNONYMS: readonly (readonly [words: RegExp, name: string, written?: string])[] = [
  [/^(expect(ed)?|if)?_?(next_?offset|offset|version)$/i, "expect", "expect: { nextOffset }"],
  [/^(expect(ed)?|if)?_?(last_?)?key_?offset$/i, "expect", "expect: { lastKeyOffset }"],
  [/^(if_?(not_?exists|absent)|nx|expect_?no_?key)$/i, "ifOffset", "ifOffset: null"],
  [/^((from|start)_?)?(offset|beginning)$|^(start|since|last|timestamp)$/i, "from"],
  [/^(until|end|to_?offset|exit_?at_?end|follow)$/i, "to"],
  [/prefix$/i, "keyPrefix"],
  [/prefix$/i, "prefix"],
  [/^(encode|decode|encoding|format|json|(de)?serializer)$/i, "codec", "codec: codecs.json()"],
  [/^(address(es)?|brokers|hosts?|servers?|urls?|nodes)$/i, "endpoints"],
  [/^(abort|cancel)/i, "signal"],
  [/^(deadline|max_?wait)/i, "timeoutMs"],
  [/^(limit|count|size|batch_?size)$/i, "maxRecords"],
  [/^(retries|max_?retries)$/i, "retry"],
  [/^(ssl|ca|cert)$/i, "tls", "tls: { ca, cert, key }"],
];

/** Options that exist, but not for every call. */
const ELSEWHERE: readonly (readonly [words: RegExp, advice: string])[] = [
  [/^(tls|token|clusterId|retry)$/, "It belongs in the first argument of connect()."],
  [/^(timeoutMs|signal)$/, "It is an option of single calls, as in connect(to, { timeoutMs })."],
  [/^codec$/, "It is an option of producer(), tail(), view() and group()."],
  [/^log$/, "client.log(name) chooses the log."],
  [/^dryRun$/i, "Only the changes of members have a dry run."],
];

function adviceFor(name: string, names: AnyNames): string | undefined {
  const synonym = SYNONYMS.find(([words, known]) => words.test(name) && known in names);
  const meant = synonym?.[2] ?? synonym?.[1] ?? nearestOf([name], names);
  if (meant !== undefined) return `Did you mean "${meant}"?`;
  return ELSEWHERE.find(([words]) => words.test(name))?.[1];
}

function nearestOf(given: readonly string[], names: AnyNames): string | undefined {
  return given.map((name) => nearest(name, Object.keys(names))).find((one) => one !== undefined);
}

function listOf(names: AnyNames): string {
  return Object.keys(names).join(", ");
}

function quoted(texts: readonly string[], separator = ", "): string {
  return texts.map((text) => JSON.stringify(text.slice(0, MAX_NAME_LENGTH))).join(separator);
}
