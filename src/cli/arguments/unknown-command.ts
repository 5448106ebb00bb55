import { nearest } from "../../common/text/nearest.ts";
import { badUsage, helpHint, type CommandGroup } from "../command.ts";
import type { Failure } from "../failure.ts";

/** Returns the error for a word that is not a command of the group at `path`, with a suggestion. */
export function unknownCommand(
  word: string,
  path: readonly string[],
  group: CommandGroup,
): Failure {
  if (Object.hasOwn(group.commands, word)) {
    return badUsage(`"${word}" belongs before --`, helpHint(path));
  }
  const known = path.length === 0 ? elsewhere(word, group) : undefined;
  if (known !== undefined) return badUsage(`unknown command "${word}"`, known);
  const guess = nearest(word, Object.keys(group.commands));
  const meant = guess === undefined ? "" : `, did you mean ${guess}?`;
  return badUsage(`unknown command "${word}"${meant}`, helpHint(path));
}

/** The commands of similar programs, each with a hint that names Balsa's equivalent. */
const ELSEWHERE: readonly (readonly [words: RegExp, hint: string])[] = [
  [/^(topics?|streams?)$/, "they are called logs here: `balsa log list`, `balsa log create NAME`"],
  [/^logs$/, "`balsa log list` lists the logs, `balsa cluster logs` prints what the nodes say"],
  [/^create$/, "`balsa log create NAME` creates a log"],
  [/^put$/, "`balsa kv put KEY VALUE` stores a value under a key"],
  [/^(produce|publish|pub|add|write|send|push)$/, "`balsa append VALUE` appends a record"],
  [/^(subscribe|sub|read|cat|fetch|follow)$/, "`balsa tail` prints records"],
  [/^(del|delete|rm)$/, "`balsa kv del KEY` deletes a key where the log is compacted by key"],
  [/^(health|doctor)$/, "`balsa check` says whether all is well, and what to do"],
  [/^(nodes?|info|endpoint)$/, "`balsa status` shows all nodes"],
];

/** Returns a hint if `word` is a command of another program, or belongs to a group of commands. */
function elsewhere(word: string, program: CommandGroup): string | undefined {
  const [, hint] = ELSEWHERE.find(([words]) => words.test(word)) ?? [];
  const inGroup = ["cluster", "segments", "snapshot"].find((name) => {
    const group = program.commands[name];
    return group !== undefined && "commands" in group && Object.hasOwn(group.commands, word);
  });
  return hint ?? (inGroup === undefined ? undefined : `did you mean \`balsa ${inGroup} ${word}\`?`);
}
