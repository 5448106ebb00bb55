import yargs, { type Argv, type Options } from "yargs";
import { assert } from "../common/assert.ts";
import { nearest } from "../common/nearest.ts";
import { InvalidValue } from "../runtime/config/quantity.ts";
import {
  argumentName,
  badUsage,
  type Command,
  type Flag,
  type Flags,
  helpHint,
} from "./command.ts";
import { invalidValue } from "./failure.ts";
import { OUTPUT_FORMATS } from "./output.ts";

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

/** A parser that knows the flags of every command. Text stays text: `007`, `1e3`. */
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

/** The arguments that the command `name` would get from the words behind it. It does not run. */
export function readArguments(name: string, command: Command, words: readonly string[]): object {
  const parser = newParser().help(false).version(false).fail(false);
  const line = [name, ...words];
  let args = {};
  parser
    .command(name, false, (inner) =>
      declareFlags(inner, command).middleware(() => {
        args = argumentsOf(parser, [name], command, line);
      }, true),
    )
    .parseSync(line);
  return args;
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
    ...(flag.many || flag.type === "boolean" ? {} : { coerce: oneText(flag) }),
  };
}

/** Of a flag that is given twice the last one counts, as in other programs. */
function oneText({ bare = "" }: Flag): (typed: unknown) => string {
  return (typed) => String([typed].flat().at(-1)) || bare;
}

/**
 * Positionals are declared for the help alone, and read from `argv._`. Those in the name of a
 * yargs command are parsed again as flags, which loses `-` and all that follows `--`.
 */
export function declareFlags(parser: Argv, { positionals, flags }: Command): Argv {
  for (const [name, { describe, choices }] of Object.entries(positionals))
    parser.positional(name, { describe, choices, type: "string" });
  return parser.options(optionsOf(flags));
}

/**
 * The words with the command first, if a value stands before it. yargs takes `--yes x` for a flag
 * with a value while it looks for the command, and then has the command's name in its place.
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

/**
 * Makes the arguments of the command at `path` of what yargs has parsed.
 * @throws Failure with exit code 128, or 3 where only a value is wrong
 */
export function argumentsOf(
  { parsed }: Argv,
  path: readonly string[],
  command: Command,
  words: readonly string[],
): Record<string, unknown> {
  assert(parsed !== false, "the words are parsed");
  const hint = helpHint(path);
  const flags: Flags = { ...command.flags, ...commonFlags };
  const { _: values, "--": afterDashes = [], $0: _program, help: _help, ...given } = parsed.argv;
  if (parsed.error !== null) {
    const typed = parsed.error.message.replace(/^.*: /, "");
    const flag = Object.entries(flags).find(([long, { alias }]) => [long, alias].includes(typed));
    throw badUsage(flag?.[1].missing ?? `${dashed(typed)} needs a value`, hint);
  }
  const unknown = Object.keys(given).find((flag) => !Object.hasOwn(flags, flag));
  if (unknown === "log")
    throw badUsage(
      "unknown flag --log",
      "name" in command.positionals && path[0] === "log"
        ? `give the name as in \`balsa ${path.join(" ")} orders\``
        : `this command is not about one log; ${hint}`,
    );
  if (unknown !== undefined) {
    const guess = nearest(unknown, [...Object.keys(flags), "help"]);
    const meant = guess === undefined ? "" : `, did you mean --${guess}?`;
    throw badUsage(`unknown flag ${dashed(unknown)}${meant}`, hint);
  }
  const args: Record<string, unknown> = {};
  for (const [long, flag] of Object.entries(flags)) {
    const shown = asTyped(long, flag, words);
    const typed = given[long];
    if (typed === undefined && flag.required) throw badUsage(`${shown} is missing`, hint);
    const key = argumentName(long);
    if (flag.type === "boolean") args[key] = typed === true;
    else if (flag.many)
      args[key] = [typed ?? []].flat().map((text) => valueOf(flag, shown, String(text)));
    else if (typeof typed === "string") args[key] = valueOf(flag, shown, typed);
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
  return { ...args, writeOut: args["json"] === true ? "json" : args["writeOut"] };
}

function valueOf({ choiceHint, choices, read }: Flag, shown: string, text: string): unknown {
  if (choices?.includes(text) === false)
    throw invalidValue(shown, `"${text}" is none of ${choices.join(", ")}`, choiceHint);
  try {
    return read === undefined ? text : read(text);
  } catch (error) {
    throw error instanceof InvalidValue ? invalidValue(shown, error.message) : error;
  }
}

/** `-n` or `--count`, as it stands on the command line. */
function asTyped(name: string, { alias }: Flag, words: readonly string[]): string {
  const isLong = words.some((word) => word.split("=", 1)[0] === `--${name}`);
  return isLong || alias === undefined ? `--${name}` : `-${alias}`;
}

function dashed(name: string): string {
  return name.length === 1 ? `-${name}` : `--${name}`;
}
