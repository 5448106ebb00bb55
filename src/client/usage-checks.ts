import { invalid } from "../common/errors.ts";
import type { Clock } from "../common/platform.ts";
import { systemClock } from "../common/system-platform.ts";
import { nearest } from "../common/text/nearest.ts";
import { classOf } from "../common/realms.ts";
import { kindOf } from "./shown-values.ts";

/**
 * The valid names in options of the type `T`, each with the rule for checking its value. The
 * compiler rejects a list that lacks a name of the type or of a nested type.
 */
export type Names<T> = { readonly [Name in NameIn<T>]: RuleFor<NonNullable<ValueIn<T, Name>>> };

/** `NameIn` and `ValueIn` also work for a union of types, such as `From`. */
type NameIn<T> = T extends unknown ? keyof T & string : never;
type ValueIn<T, Name> = T extends unknown ? (Name extends keyof T ? T[Name] : never) : never;

type NestedIn<V> = Exclude<
  Extract<V, object>,
  AbortSignal | Date | Uint8Array | readonly unknown[] | ((...args: never) => unknown)
>;

/**
 * The rule for a value of the type `V`. `"opaque"` marks an object that is not a set of options, or
 * whose names are checked elsewhere.
 */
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

/** A list like {@link Names}, for options of any type. */
export interface AnyNames {
  readonly [name: string]: Rule;
}

const alternatives = new WeakSet<object>();

/** Marks names as alternatives. A call refuses several of them together. */
export function onlyOneOf<List extends AnyNames>(names: List): List {
  alternatives.add(names);
  return names;
}

/** The rules for the arguments of each method: the names for an object, and otherwise `true`. */
export type Signatures<Api> = {
  readonly [Method in keyof Api]: Api[Method] extends (...args: infer Args) => unknown
    ? { readonly [At in keyof Args]-?: RuleFor<NonNullable<Args[At]>> }
    : never;
};

/** Within one period, each kind of call reports this many mistakes, and each of them once. */
const MAX_MISTAKES = 20;
const PERIOD_MS = 60_000;
const MAX_MISTAKE_LENGTH = 256;
const MAX_NAME_LENGTH = 64;

/** Checks the options that a user's program gives, and warns of what no call can throw. */
export class UsageChecks {
  readonly #warn: (text: string) => void;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #reported = new Map<string, Set<string>>();
  #periodEndMs = Number.NEGATIVE_INFINITY;

  constructor(warn: (text: string) => void, clock: Pick<Clock, "nowMs"> = systemClock) {
    this.#warn = warn;
    this.#clock = clock;
  }

  /** @param call the call as the user wrote it, such as `tail()` */
  report(call: string, mistake: string, text: () => string): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#periodEndMs) {
      this.#reported.clear();
      this.#periodEndMs = nowMs + PERIOD_MS;
    }

    const reported = this.#reported.getOrInsertComputed(call, () => new Set());
    const short = mistake.slice(0, MAX_MISTAKE_LENGTH);
    if (reported.size >= MAX_MISTAKES || reported.has(short)) return;
    reported.add(short);

    const isLast = reported.size === MAX_MISTAKES;
    const pause = isLast ? " Further warnings of this kind are left out for up to a minute." : "";
    this.#warn(`${call} ${text()}${pause}`);
  }

  /**
   * Emits a warning even if the same text was emitted before. It is meant for problems that can
   * happen again.
   */
  notify(text: string): void {
    this.#warn(text);
  }

  /**
   * Does what {@link rejectUnknownOptions} does, for options that may be left out or null.
   * @throws LogError INVALID_ARGUMENT
   */
  checkOptions(call: string, given: unknown, names: AnyNames): void {
    // `isNew && { … }` means no options.
    if (given === undefined || given === null || given === false) return;
    rejectUnknownOptions(call, given, names, "", true);
  }

  /**
   * Wraps `api`, whose methods all return promises, so that they check their arguments first.
   * @param prefix what precedes a method's name in errors, such as `admin.`
   */
  checking<Api extends object>(prefix: string, api: Api, signatures: Signatures<Api>): Api {
    const methods = Object.entries(api as Record<string, (...args: unknown[]) => unknown>);
    const checked = methods.map(([name, method]) => {
      const call = `${prefix}${name}()`;
      const rules = signatures[name as keyof Api] as readonly Rule[];

      const checkedMethod = async (...args: unknown[]): Promise<unknown> => {
        for (const [at, rule] of rules.entries()) {
          if (typeof rule !== "object" || typeof args[at] === "string") continue;
          this.checkOptions(call, args[at], rule);
          // A null becomes undefined, so that the method's default parameter applies.
          args[at] ??= undefined;
        }
        return method(...args);
      };
      return [name, checkedMethod];
    });

    return Object.fromEntries(checked) as Api;
  }
}

/**
 * Refuses all unknown names and values in `given`, since plain JavaScript has no compiler that
 * would. A name without a value is harmless.
 * @throws LogError INVALID_ARGUMENT
 */
export function rejectUnknownOptions(
  call: string,
  given: unknown,
  names: AnyNames,
  path = "",
  allowsNull = false,
): void {
  if (given === undefined || given === null || !isOptions(given)) {
    const place = path === "" ? `the options of ${call} are` : `${path.slice(0, -1)} is`;
    throw invalid(`${place} ${kindOf(given)}`, `write { ${listOf(names)} }`);
  }

  // The program may pass a record, an entry or an acknowledgement in place of `{ offset }`.
  if ("offset" in names && ("term" in given || "value" in given)) return;

  for (const name in given) {
    const value = given[name];
    const rule = Object.hasOwn(names, name) ? names[name] : undefined;
    if (value === undefined || rule === true || rule === "opaque") continue;
    if (rule === undefined) {
      throw invalid(
        `${call} has no option ${quoted([path + name])}`,
        adviceFor(name, names) ?? `The names are ${listOf(names)}.`,
      );
    }

    if (value === null && (allowsNull || rule === "boolean")) continue;
    if (rule === "boolean" || "oneOf" in rule) checkChoice(path + name, value, rule);
    // An option with nested names may have a plain value too, which the call itself checks.
    else if (typeof value === "object") {
      rejectUnknownOptions(call, value, rule, `${path}${name}.`, allowsNull);
    }
  }

  if (alternatives.has(names)) refuseSurplus(call, given, names, path);
}

/** Refuses a value that is not among the choices, such as the text "false" for a boolean. */
function checkChoice(name: string, value: unknown, rule: "boolean" | AnyNames): void {
  const choices = rule === "boolean" ? undefined : Object.keys(rule["oneOf"] as AnyNames);
  const isText = typeof value === "string";
  if (choices ? isText && choices.includes(value) : typeof value === "boolean") return;
  throw invalid(
    `${name} is ${isText ? quoted([value]) : kindOf(value)}`,
    `give ${choices ? quoted(choices, " or ") : "true or false"}, or leave it out`,
  );
}

/** Accepts an object literal or an instance of the program's own class, but no signal or array. */
function isOptions(value: NonNullable<unknown>): value is Record<string, unknown> {
  return typeof value === "object" && (value.constructor === Object || classOf(value) === "Object");
}

/** Names that other calls and libraries use for an option, with its name and its spelling here. */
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
  [/^(src|source_?name|(source|from|input)_?log)$/i, "source"],
  [/^(abort|cancel)/i, "signal"],
  [/^(deadline|max_?wait)/i, "timeoutMs"],
  [/^(limit|count|size|batch_?size)$/i, "maxRecords"],
  [/^(retries|max_?retries)$/i, "retry"],
  [/^(retry|retries|max_?retries|attempts|max_?deliver(y|ies)?)$/i, "maxAttempts"],
  [/^(dlq|dead_?letter.*)$/i, "deadLetters"],
  [/^(enable.?)?auto.?(commit|ack)$|^(manual.?(commit|ack)|no.?ack)$/i, "autoCommit"],
  [/^(places|prefetch|parallel(ism)?|workers)$/i, "concurrency"],
  [/^(timeout(_?ms)?|ack_?wait)$/i, "jobTimeoutMs"],
  [/^(backoff|delay)(_?ms)?$/i, "retryDelayMs"],
  [/^on_?(error|fail(ed)?)$/i, "onFailure"],
  [/^(ordered|by_?key|fifo)$/i, "order", "order: 'key'"],
  [/^(wait|(busy_?)?timeout)(_?ms)?$/i, "lockTimeoutMs"],
  [/^(ssl|ca|cert)$/i, "tls", "tls: { ca, cert, key }"],
];

/** Options that exist, but not for every call. */
const ELSEWHERE: readonly (readonly [words: RegExp, advice: string])[] = [
  [/^(tls|token|clusterId|retry)$/, "It belongs in the first argument of connect()."],
  [/^(timeoutMs|signal)$/, "It is an option of single calls, as in connect(to, { timeoutMs })."],
  [/^codec$/, "It is an option of producer(), read(), tail(), view(), group() and queue()."],
  [/^(log|topic|partition)$/, 'client.log("orders") chooses a log, and "orders@1" a partition.'],
  [/^(key|headers)$/, "Write append({ key, value, headers }), or tail({ key }) to read one key."],
  [/^(expect|ifOffset|delayMs|runAt|sequence)$/, "Give it to each append(record, options)."],
  [/^(from|to|keyPrefix)$/, "It is an option of tail()."],
  [/^backward$/, "It is an option of read()."],
  [/^(untilEmpty|drain|burst)$/i, "A worker runs until its signal aborts."],
  [/^dryRun$/i, "This call has no dry run, so nothing was changed."],
  [
    /^(job|msg|message|dedup[a-z]*)_?id$|^idempot/i,
    "A named producer, or a key with ifOffset: null, stores a record only once.",
  ],
];

/** @throws LogError INVALID_ARGUMENT if `given` has several of the alternatives in `names` */
function refuseSurplus(
  call: string,
  given: Record<string, unknown>,
  names: AnyNames,
  path: string,
): void {
  const present = Object.keys(names).filter((name) => given[name] !== undefined);
  if (present.length <= 1) return;
  const shown = quoted(
    present.map((name) => path + name),
    " and ",
  );
  throw invalid(`${call} got ${shown}`, "give only one of them");
}

function adviceFor(name: string, names: AnyNames): string | undefined {
  const synonym = synonymOf(name, names);
  const meant = synonym?.[2] ?? synonym?.[1] ?? nearest(name, Object.keys(names));
  if (meant !== undefined) return `Did you mean "${meant}"?`;
  return ELSEWHERE.find(([words]) => words.test(name))?.[1];
}

function synonymOf(name: string, names: AnyNames): (typeof SYNONYMS)[number] | undefined {
  return SYNONYMS.find(([words, known]) => words.test(name) && known in names);
}

function listOf(names: AnyNames): string {
  return Object.keys(names).join(", ");
}

function quoted(texts: readonly string[], separator = ", "): string {
  return texts.map((text) => JSON.stringify(text.slice(0, MAX_NAME_LENGTH))).join(separator);
}
