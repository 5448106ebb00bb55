import type { Fault } from "./fault.ts";
import type { SourceFile } from "./source-file.ts";

/** The rules and their test have to spell the words. */
const EXEMPT = ["test/support/tidy/words.ts", "test/tidy.test.ts"];

const BANNED: readonly { readonly pattern: RegExp; readonly sentence: string }[] = [
  { pattern: /\b(TODO|FIXME|XXX|HACK)\b/, sentence: "work that is left open belongs in an issue" },
  { pattern: /(^|[\s"'`(=])\/(home|root|Users|work)\//, sentence: "a path of somebody's machine" },
  {
    pattern: /\b(registry\.npm|npmmirror|\.pkg\.dev)/,
    sentence: "a registry's host: where packages come from is the user's choice",
  },
  {
    pattern:
      /\b(p?npx|bunx|npm (exec|x)|(p?npm|yarn|bun) (dlx|add|i|install))( -\S+)* balsa(?![\w/-])/,
    sentence: "this can fetch a stranger's package named balsa; name the file or the program",
  },
  {
    pattern: /(?<![\w-])upkeep(?![\w-]|\.delayed|")/,
    sentence: "the word for this is maintenance",
  },
  {
    pattern: /PayloadSealer|\bseal(Name|Payload|Text)/,
    sentence: "a segment is sealed; a payload is encrypted",
  },
  { pattern: /([fF]aulty|[dD]amaged)Entr/, sentence: "the word for this is corrupt" },
  {
    pattern: /setFlagsFromString/,
    sentence: "a flag of V8 that changes in a running process can lose data; give it at the start",
  },
  { pattern: /[ \t]+$/, sentence: "white space at the end of the line" },
];

export function bannedWords(files: readonly SourceFile[]): readonly Fault[] {
  const checked = files.filter(({ path }) => !EXEMPT.includes(path));
  return checked.flatMap(({ path, text }) =>
    text.split("\n").flatMap((line, at) =>
      BANNED.filter(({ pattern }) => pattern.test(line)).map(({ sentence }) => {
        return { path, line: at + 1, sentence };
      }),
    ),
  );
}
