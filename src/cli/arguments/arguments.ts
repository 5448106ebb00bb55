import yargs, { type Argv, type Options } from "yargs";
import { assert } from "../../common/assert.ts";
import { nearest } from "../../common/text/nearest.ts";
import { InvalidValue, parseSwitch } from "../../common/text/quantity.ts";
import {
  argumentName,
  badUsage,
  type Command,
  type Flag,
  type Flags,
  type Ignored,
  helpHint,
} from "../command.ts";
import { invalidValue } from "../failure.ts";
import { OUTPUT_FORMATS } from "../output/output.ts";
import { say } from "../output/terminal.ts";

/** The flags of every command. */
export const commonFlags = {
  "write-out": {
    alias: "w",
    choices: OUTPUT_FORMATS,
    default: "table",
    group: "Output:",
    describe: "How to print, errors included",
  },
  json: { type: "boolean", group: "Output:", describe: "The same as -w json" },
  verbose: { type: "boolean", group: "Output:", describe: "Show where an error comes from" },
} as const satisfies Flags;

/**
 * Returns a parser with the flags of every command. It does not turn `007` or `1e3` into numbers.
 */
export function newParser(): Argv {
  return yargs()
    .locale("en")
    .parserConfiguration({
      "parse-numbers": false,
      "parse-positional-numbers": false,
      "camel-case-expansion": false,
      "dot-notation": false,
      "strip-aliased": true,
    })
    .options(optionsOf(commonFlags));
}

/** Parses `words` as the arguments of the command `name`, without running the command. */
export function readArguments(name: string, command: Command, words: readonly string[]): object {
  const parser = newParser().help(false).version(false).fail(false);
  const line = [name, ...words];
  let args = {};
  parser
    .command(name, false, (inner) =>
      hideFlags(declareFlags(inner, command), command).middleware(() => {
        args = argumentsOf(parser, [name], command, line, () => {});
      }, true),
    )
    .parseSync(line);
  return args;
}

/** yargs lays out the help at every run, which can take longer than the action. */
export function hideFlags(parser: Argv, { flags }: Command): Argv {
  for (const flag of ["help", ...Object.keys({ ...commonFlags, ...flags })]) parser.hide(flag);
  return parser.usage("");
}

function optionsOf(flags: Flags): Record<string, Options> {
  return Object.fromEntries(Object.entries(flags).map(([name, flag]) => [name, optionOf(flag)]));
}

function optionOf(flag: Flag): Options {
  return {
    describe: flag.describe,
    alias: flag.alias,
    group: flag.group ?? "Options:",
    type: flag.type ?? "string",
    choices: flag.choices,
    demandOption: flag.required,
    requiresArg: flag.type === undefined && flag.bare === undefined,
    ...(flag.default === undefined ? {} : { default: flag.default }),
    // Without this, yargs would refuse a wrong choice even if a later one replaces it.
    ...(flag.choices === undefined || flag.many ? {} : { coerce: lastOf }),
  };
}

function lastOf(typed: unknown): unknown {
  return [typed].flat().at(-1);
}

/**
 * Declares a command's flags. Positionals are declared only for the help, and are read from
 * `argv._`. If they stood in the yargs command's name, yargs would parse them again as flags, and
 * lose `-` and everything after `--`.
 */
export function declareFlags(parser: Argv, { positionals, flags }: Command): Argv {
  for (const [name, { describe, choices }] of Object.entries(positionals)) {
    parser.positional(name, { describe, choices, type: "string" });
  }
  return parser.options(optionsOf(flags));
}

/**
 * Returns the words with the command moved to the front, if a value stands before it. While yargs
 * looks for the command, it takes `--yes x` for a flag with a value, and later puts the command's
 * name in the place of that value.
 */
export function withCommandFirst(
  { parsed }: Argv,
  path: readonly string[],
  words: readonly string[],
): readonly string[] | undefined {
  assert(parsed !== false, "the words are parsed");
  const typed = parsed.argv._.slice(0, path.length).map(String);
  const times = (list: readonly unknown[]) => list.filter((word) => word === typed.at(-1)).length;
  if (times(parsed.argv._) <= times(words)) return undefined;
  const rest = [...words];
  for (const name of typed) rest.splice(rest.indexOf(name), 1);
  return [...typed, ...rest];
}

/** Whoever gives one of these twice may mean both values, and would get only a part. */
const SELECTING_FLAGS: ReadonlySet<string> = new Set([
  "group",
  "key",
  "key-prefix",
  "log",
  "prefix",
  "source",
  "topic",
]);

/**
 * Builds the arguments of the command at `path` from what yargs has parsed.
 * @param warn receives a warning for each part of the line that has no effect
 * @throws Failure with exit code 128, or 3 if only a value is wrong
 */
export function argumentsOf(
  { parsed }: Argv,
  path: readonly string[],
  command: Command,
  words: readonly string[],
  warn = (text: string): void => say(`warning: ${text}`),
): Record<string, unknown> {
  assert(parsed !== false, "the words are parsed");
  const hint = helpHint(path);
  const flags: Flags = { ...command.flags, ...commonFlags };
  const { _: values, "--": afterDashes = [], $0: _program, help: _help, ...given } = parsed.argv;
  requireDashes(command, values.length - path.length, hint);

  if (parsed.error !== null) {
    const typed = parsed.error.message.replace(/^.*: /, "");
    const flag = Object.entries(flags).find(([long, { alias }]) => [long, alias].includes(typed));
    throw badUsage(flag?.[1].missing ?? `${dashed(typed)} needs a value`, hint);
  }

  const unknown = Object.keys(given).find((flag) => !Object.hasOwn(flags, flag));
  if (unknown === "log") {
    throw badUsage(
      "unknown flag --log",
      "name" in command.positionals && path[0] === "log"
        ? `give the name as in \`balsa ${path.join(" ")} orders\``
        : `this command is not about one log; ${hint}`,
    );
  }
  if (unknown !== undefined) {
    const guess = nearest(unknown, [...Object.keys(flags), "help"]);
    const meant = guess === undefined ? "" : `, did you mean --${guess}?`;
    throw badUsage(`unknown flag ${dashed(unknown)}${meant}`, hint);
  }

  const args: Record<string, unknown> = {};
  const warnings: string[] = [];
  for (const [long, flag] of Object.entries(flags)) {
    const shown = asTyped(long, flag, words);
    const key = argumentName(long);
    if (flag.type === "boolean") {
      args[key] = switchOf(long, flag, words) ?? given[long] === true;
      continue;
    }

    const isOff = flag.bare === "true" && hasEmptyValue(long, flag, words);
    const texts = isOff ? ["false"] : textsOf(long, flag, given[long], hint);
    const [last, ...earlier] = texts.toReversed();
    if (last === undefined && flag.required) throw badUsage(`${shown} is missing`, hint);
    if (flag.many) args[key] = texts.map((text) => flagValueOf(flag, shown, text));
    else if (last !== undefined) args[key] = flagValueOf(flag, shown, last);

    if (flag.many || earlier.every((text) => text === last)) continue;
    const repeated = `${shown} is given ${texts.length} times`;
    if (SELECTING_FLAGS.has(long)) throw badUsage(repeated, "run the command once for each value");
    // The last one counts, as in other programs.
    warnings.push(`${repeated}: only the last value counts`);
  }

  const left = [...values.slice(path.length), ...afterDashes].map(String);
  for (const [positional, flag] of Object.entries(command.positionals)) {
    const shown = flag.many ? `<${positional}..>` : `<${positional}>`;
    const taken = left.splice(0, flag.many ? left.length : 1);
    if (taken.length === 0 && flag.required) throw badUsage(`${shown} is missing`, hint);
    const values = taken.map((text) => valueOf(flag, shown, text));
    args[positional] = flag.many ? values : values[0];
  }
  if (left[0] !== undefined) throw badUsage(`unknown command or value "${left[0]}"`, hint);

  const defaulted = (parsed as { readonly defaulted?: object }).defaulted ?? {};
  refuseValueAsSwitch(command, args, words);
  const [refused] = withoutEffect(command.refuses ?? [], command, args, defaulted);
  if (refused !== undefined) throw badUsage(refused.text, refused.fix);

  const overridden = args["writeOut"] === "json" ? [] : [["write-out", "with", "json"] as const];
  const ignores = [...(command.ignores ?? []), ...overridden];
  warnings.push(...withoutEffect(ignores, command, args, defaulted).map(({ text }) => text));
  for (const warning of warnings) warn(warning);
  return { ...args, writeOut: args["json"] === true ? "json" : args["writeOut"] };
}

/** @throws Failure if a positional that belongs after `--` is among the `count` values before it */
function requireDashes({ positionals }: Command, count: number, hint: string): void {
  const all = Object.entries(positionals);
  const at = all.findIndex(([, { afterDashes }]) => afterDashes);
  if (at !== -1 && count > at) throw badUsage(`write -- before the <${all[at]?.[0]}>`, hint);
}

/** Returns the words before `--`, which are the only ones that can be flags. */
export function beforeDashes(words: readonly string[]): readonly string[] {
  return words.includes("--") ? words.slice(0, words.indexOf("--")) : words;
}

function spellingsOf(long: string, { alias }: Flag): readonly string[] {
  return alias === undefined ? [`--${long}`] : [`--${long}`, `-${alias}`];
}

/** Returns the last word that names the flag, and all words after it. */
function fromLastUse(long: string, flag: Flag, words: readonly string[]): readonly string[] {
  const spellings = [...spellingsOf(long, flag), `--no-${long}`];
  const line = beforeDashes(words);
  const at = line.findLastIndex((word) => spellings.includes(word.split("=", 1)[0] ?? ""));
  return at === -1 ? [] : line.slice(at);
}

/**
 * Tells whether a setting's switch has an empty value, as `--insecure=$INSECURE` has if the
 * variable is unset. yargs reports that like a switch without a value, which would turn it on.
 */
function hasEmptyValue(long: string, flag: Flag, words: readonly string[]): boolean {
  const [last, next] = fromLastUse(long, flag, words);
  return last === `--${long}=` || (last === `--${long}` && next === "");
}

/**
 * Returns the value of a switch such as `--dry-run=yes`. yargs would take all but `true` for false.
 */
function switchOf(long: string, flag: Flag, words: readonly string[]): boolean | undefined {
  const [last] = fromLastUse(long, flag, words);
  const [, shown, text] = /^(.*?)=(.*)$/s.exec(last ?? "") ?? [];
  if (shown === undefined || text === undefined) return undefined;
  // Scripts write `--quiet=$QUIET`, with a variable that may be unset.
  if (text === "") return false;
  return valueOf({ ...flag, read: parseSwitch }, shown, text) as boolean;
}

/**
 * Returns the texts that were given for a flag with a value. yargs reports `--no-producer` as
 * `false`, which cancels the flag.
 * @throws Failure if the flag is cancelled, but would still get a value from elsewhere
 */
function textsOf(long: string, flag: Flag, typed: unknown, hint: string): readonly string[] {
  const all: readonly unknown[] = [typed ?? []].flat();
  if (flag.bare === "true") return all.map((text) => String(text) || "true");
  // The flags of the cluster and of a node may also come from a variable, a context or a file.
  const hasOtherSource = flag.group !== undefined || long === "log" || long === "config";
  if (all.at(-1) === false && (hasOtherSource || flag.default !== undefined)) {
    throw badUsage(`--${long} takes a value, and cannot be switched off with --no-${long}`, hint);
  }
  return all.slice(all.lastIndexOf(false) + 1).map((text) => String(text) || (flag.bare ?? ""));
}

function flagValueOf(flag: Flag, shown: string, text: string): unknown {
  const value = valueOf(flag, shown, text);
  const isCheckedLater = flag.group !== undefined;
  if (value !== "" || flag.mayBeEmpty || flag.default === "" || isCheckedLater) return value;
  throw invalidValue(shown, "the value is empty", "give one, or leave the flag out");
}

/** Describes those of the `combinations` that the line has. */
function withoutEffect(
  combinations: readonly Ignored[],
  { positionals }: Command,
  args: Readonly<Record<string, unknown>>,
  defaulted: object,
): readonly { readonly text: string; readonly fix: string }[] {
  const isGiven = (name: string): boolean => {
    const value = [args[argumentName(name)] ?? []].flat();
    return !(name in defaulted) && value.length > 0 && value[0] !== false;
  };
  const shown = (name: string) => (name in positionals ? `<${name}>` : `--${name}`);
  return combinations
    .filter(([name, when, other]) => isGiven(name) && isGiven(other) === (when === "with"))
    .map(([name, when, other]) => ({
      text: `${shown(name)} has no effect ${when} ${shown(other)}`,
      fix: when === "with" ? "leave out one of them" : `add ${shown(other)}, or leave it out`,
    }));
}

/** Refuses lines such as `append -q true`, where yargs takes the record for the flag's value. */
function refuseValueAsSwitch(
  { flags, positionals }: Command,
  args: Readonly<Record<string, unknown>>,
  words: readonly string[],
): void {
  const hasRoom = Object.entries(positionals).some(
    ([name, { many }]) => many || args[name] === undefined,
  );
  const switches = Object.entries<Flag>({ ...flags, ...commonFlags })
    .filter(([, { type }]) => type === "boolean")
    .flatMap(([long, flag]) => spellingsOf(long, flag));

  for (const [at, word] of beforeDashes(words).entries()) {
    const flag = words[at - 1] ?? "";
    if (!hasRoom || !switches.includes(flag) || (word !== "true" && word !== "false")) continue;
    throw badUsage(
      `"${word}" may be the setting of ${flag}, or a value of the command`,
      `write ${flag}=${word} for the setting, or -- before a value`,
    );
  }
}

function valueOf({ choiceHint, choices, read }: Flag, shown: string, text: string): unknown {
  if (choices?.includes(text) === false) {
    throw invalidValue(shown, `"${text}" is none of ${choices.join(", ")}`, choiceHint);
  }
  try {
    return read === undefined ? text : read(text);
  } catch (error) {
    throw error instanceof InvalidValue ? invalidValue(shown, error.message) : error;
  }
}

/** Returns the flag as the user typed it, such as `-n` or `--count`. */
function asTyped(name: string, { alias }: Flag, words: readonly string[]): string {
  const isLong = words.some((word) => word.split("=", 1)[0] === `--${name}`);
  return isLong || alias === undefined ? `--${name}` : `-${alias}`;
}

function dashed(name: string): string {
  return name.length === 1 ? `-${name}` : `--${name}`;
}
