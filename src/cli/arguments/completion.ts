import type { FallbackCompletionFunction } from "yargs";
import type { Command, CommandGroup } from "../command.ts";

/** The completion script passes this flag, followed by the line that was typed so far. */
export const COMPLETE = "--get-yargs-completions";

/**
 * Blanks the word that is being typed, which yargs would take as complete. The shell filters by it.
 */
export function completionWords(words: readonly string[]): readonly string[] {
  return words.length === 1 ? words : words.with(-1, "");
}

/** Adds values that are not fixed choices, such as names of nodes, to what yargs offers. */
export function completionFor(line: {
  readonly words: readonly string[];
  readonly reached: CommandGroup | Command;
}): FallbackCompletionFunction {
  return (_word, _argv, completeByYargs, done) => {
    const { words, reached } = line;
    if ("commands" in reached) return completeByYargs();

    const [, flag] =
      Object.entries(reached.flags).find(([name, { alias }]) =>
        [`--${name}`, `-${alias}`].includes(words.at(-2) ?? ""),
      ) ?? [];
    if (flag !== undefined && flag.type === undefined) {
      return done([...(flag.complete?.() ?? flag.choices ?? [])]);
    }

    const values = Object.values(reached.positionals).flatMap(
      ({ complete, choices = [] }) => complete?.() ?? choices,
    );
    completeByYargs((_error, found = []) => done([...values, ...found]));
  };
}
