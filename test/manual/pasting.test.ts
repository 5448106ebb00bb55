import { describe, expect, it } from "vitest";
import { readTop, readTree } from "../support/tidy/source-file.ts";
import { blocksOf } from "./pages.ts";

const HERE_DOCUMENT = /<<(\w+)\n[^]*?^\1$/gm;
const QUOTED = /\\[^]|'[^']*'|"(?:\\.|[^"\\])*"/g;

/** These patterns are meant to match files. Any other one makes zsh say "no matches found". */
const FILE_PATTERNS = new Set(["./balsa-*.tgz", "/etc/balsa/*.key", "handed-in/*/"]);

/** Names what bash or a zsh without settings would misread at its prompt. */
function hazardsOf(block: string): readonly string[] {
  const commands = block.replace(HERE_DOCUMENT, "");
  const unquoted = commands.replace(QUOTED, "_");
  const expanded = commands.replace(QUOTED, (text) => (text.startsWith('"') ? text : "_"));
  const words = unquoted.split(/[\s;]+/);
  const hazards = {
    comment: words.some((word) => word.startsWith("#")),
    glob: words.some((word) => /[*?[]/.test(word) && !FILE_PATTERNS.has(word)),
    "path expansion": words.some((word) => /^=./.test(word)),
    "word splitting": /\$[\w{]/.test(unquoted),
    "history expansion": /![^\s=]/.test(expanded),
    "modifier or subscript": /\$\w+(:[a-zA-Z]|\[)/.test(expanded),
    "special variable": words.some((word) => /^(path|status|prompt)=/.test(word)),
    "echo escape": /\becho [^|\n]*\\./.test(commands),
    completion: block.includes("\t"),
  };
  return Object.entries(hazards).flatMap(([name, isFound]) => (isFound ? name : []));
}

describe("a shell block", () => {
  it("can be pasted into bash and zsh, from every page", () => {
    const files = ["docs", "scripts", "deploy", "test"].flatMap((folder) => readTree(".", folder));
    const paths = [...readTop("."), ...files].map(({ path }) => path);
    const blocks = paths
      .filter((path) => path.endsWith(".md"))
      .flatMap((page) => blocksOf(page).map(({ language, text }) => ({ page, language, text })))
      .filter(({ language, text }) => language.endsWith("sh") || /^(balsa|np[mx]) /.test(text));
    expect(blocks.length).toBeGreaterThan(100);
    for (const { page, text } of blocks) {
      expect.soft(hazardsOf(text), `${page}:\n${text}`).toEqual([]);
    }
  });

  it.each([
    ["comment", "balsa append a # one record"],
    ["glob", "curl localhost/records?from=0"],
    ["glob", "pip install client[extra]"],
    ["path expansion", "balsa append =a"],
    ["word splitting", "balsa tail $flags"],
    ["history expansion", 'balsa append "hello!"'],
    ["modifier or subscript", 'docker run "$image:latest"'],
    ["special variable", "path=data"],
    ["echo escape", "echo 'a\\nb'"],
    ["completion", "balsa append 'a\tb'"],
  ])("is refused for the %s in `%s`", (hazard, block) => {
    expect(hazardsOf(block)).toEqual([hazard]);
  });
});
