import type { Command, CommandEntry, CommandGroup, Flag } from "./command.ts";
import { commonFlags } from "./command.ts";

const MAX_COLUMNS = 100;

/** The help of `balsa` itself and of a group. Needs no command module. */
export function groupHelp(name: string, { summary, details, commands }: CommandGroup): string {
  const path = name === "" ? "balsa" : `balsa ${name}`;
  const width = Math.max(...Object.keys(commands).map((command) => command.length));
  const lines = Object.entries(commands).map(([command, entry]) => {
    const alias = "alias" in entry ? ` (or ${entry.alias})` : "";
    return `  ${path} ${command.padEnd(width)}  ${entry.summary}${alias}\n`;
  });
  return (
    `${path} <command>\n\n${summary}\n\nCommands:\n${lines.join("")}\n` +
    `\`${path} <command> --help\` shows the flags of a command.\n\n${details}\n`
  );
}

/** The help of one command, with all its flags. */
export async function commandHelp(name: string, summary: string, command: Command) {
  const { default: yargs } = await import("yargs");
  const { positionals, flags, details, examples } = command;
  const words = Object.entries(positionals).map(([positional, { required, many }]) => {
    const text = many ? `${positional}..` : positional;
    return required ? ` <${text}>` : ` [${text}]`;
  });
  const text = details === undefined ? summary : `${summary}\n\n${details}`;
  const help = yargs([])
    .scriptName("balsa")
    .locale("en")
    .usage(`$0 ${name}${words.join("")}\n\n${text}`)
    .help(false)
    .version(false)
    .wrap(Math.min(MAX_COLUMNS, process.stdout.columns ?? MAX_COLUMNS));
  for (const [positional, flag] of Object.entries(positionals))
    help.option(positional, described("Positionals:", flag));
  for (const [long, flag] of Object.entries({ ...flags, ...commonFlags }))
    help.option(long, described("Options:", flag));
  for (const [line, meaning] of examples) help.example(`$0 ${line}`, meaning);
  return `${await help.getHelp()}\n`;
}

function described(group: string, flag: Flag) {
  const { describe, alias, choices, type = "string" as const, required = false } = flag;
  return {
    group: flag.group ?? group,
    describe,
    type,
    demandOption: required,
    ...(alias === undefined ? {} : { alias }),
    ...(choices === undefined ? {} : { choices }),
    ...(flag.default === undefined ? {} : { default: flag.default }),
  };
}

function valuesOf({ complete, choices = [] }: Flag): readonly string[] {
  return complete?.() ?? choices;
}

/** What may stand in place of the last word, for the shell: `balsa snapshot li`. */
export async function completionsOf(
  root: CommandGroup,
  words: readonly string[],
): Promise<readonly string[]> {
  let entry: CommandGroup | CommandEntry | undefined = root;
  for (const word of words.slice(0, -1))
    if (entry !== undefined && "commands" in entry) entry = entry.commands[word];
  if (entry === undefined) return [];
  if ("load" in entry) {
    const { positionals, flags } = await entry.load();
    const all: Readonly<Record<string, Flag>> = { ...flags, ...commonFlags };
    const before = words.at(-2);
    const flag = Object.entries(all).find(
      ([name, { alias, type }]) =>
        type === undefined && (before === `--${name}` || before === `-${alias}`),
    );
    if (flag !== undefined) return valuesOf(flag[1]);
    const names = Object.keys(all).map((name) => `--${name}`);
    return [...Object.values(positionals).flatMap(valuesOf), ...names];
  }
  const { SHELL = "", ZSH_NAME = "" } = process.env;
  const withSummary = `${SHELL}${ZSH_NAME}`.includes("zsh");
  return Object.entries(entry.commands).map(([name, { summary }]) =>
    withSummary ? `${name}:${summary.replaceAll(":", "\\:")}` : name,
  );
}

/** Commands of similar programs, and the command here. */
const ELSEWHERE: readonly (readonly [words: RegExp, hint: string])[] = [
  [/^(topics?|streams?)$/, "there is one log, without topics: `balsa append`, `balsa tail`"],
  [/^put$/, "`balsa kv put KEY VALUE` stores a value under a key"],
  [/^(produce|publish|pub|add|write|send|push)$/, "`balsa append VALUE` appends a record"],
  [/^(subscribe|sub|read|cat|fetch|follow)$/, "`balsa tail` prints records"],
  [/^(del|delete|rm)$/, "`balsa kv del KEY` deletes a key where the log is compacted by key"],
  [/^(health|doctor)$/, "`balsa check` says whether all is well, and what to do"],
  [/^(nodes?|info|endpoint)$/, "`balsa status` shows all nodes"],
];

/** What to type for the command of another program, or for one that is in a group here. */
export function elsewhere(word: string, program: CommandGroup): string | undefined {
  const [, hint] = ELSEWHERE.find(([words]) => words.test(word)) ?? [];
  const inGroup = ["cluster", "segments", "snapshot"].find((name) => {
    const group = program.commands[name];
    return group !== undefined && "commands" in group && Object.hasOwn(group.commands, word);
  });
  return hint ?? (inGroup === undefined ? undefined : `did you mean \`balsa ${inGroup} ${word}\`?`);
}
