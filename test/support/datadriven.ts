import { readFileSync, writeFileSync } from "node:fs";

/** A part of a scenario: either prose, or commands with their expected output. */
export type Block =
  | { readonly type: "prose"; readonly lines: readonly string[] }
  | {
      readonly type: "commands";
      readonly lineNumber: number;
      readonly commands: readonly string[];
      readonly output: readonly string[];
    };

const RULE = "----";

/**
 * Splits a scenario into blocks. Prose consists of blank lines and lines that begin with `#`. Any
 * other block has one command per line, then four dashes, then the output up to the next blank
 * line.
 */
export function parseScenario(text: string): readonly Block[] {
  const lines = text.replace(/\n$/, "").split("\n");
  const isProse = (line: string | undefined): boolean =>
    line === "" || line?.startsWith("#") === true;

  const blocks: Block[] = [];
  let at = 0;
  const take = (goesOn: (line: string) => boolean): string[] => {
    const start = at;
    while (at < lines.length && goesOn(lines[at] ?? "")) at++;
    return lines.slice(start, at);
  };

  while (at < lines.length) {
    if (isProse(lines[at])) {
      blocks.push({ type: "prose", lines: take(isProse) });
      continue;
    }

    const lineNumber = at + 1;
    const commands = take((line) => line !== RULE && line !== "");
    if (lines[at] === RULE) at++;
    blocks.push({ type: "commands", lineNumber, commands, output: take((line) => line !== "") });
  }
  return blocks;
}

export function printScenario(blocks: readonly Block[]): string {
  const lines = blocks.flatMap((block) =>
    block.type === "prose" ? block.lines : [...block.commands, RULE, ...block.output],
  );
  return `${lines.join("\n")}\n`;
}

/** Runs one command, and returns the lines of its output. */
export type Interpreter = (command: string) => readonly string[];

/**
 * Runs a scenario file and hands each block's expected and actual output to `compare`. With
 * `UPDATE=1` in the environment the file is rewritten instead: commit only what you understand.
 */
export function runScenario(
  path: string,
  interpret: Interpreter,
  compare: (actual: string, expected: string, place: string) => void,
): void {
  const blocks = parseScenario(readFileSync(path, "utf8"));
  const rewritten = blocks.map((block): Block => {
    if (block.type === "prose") return block;
    const lines = block.commands.flatMap((command) => interpret(command));
    const output = lines.length === 0 ? ["ok"] : lines;
    if (process.env["UPDATE"] !== "1") {
      compare(output.join("\n"), block.output.join("\n"), `${path}:${block.lineNumber}`);
    }
    return { ...block, output };
  });

  if (process.env["UPDATE"] === "1") writeFileSync(path, printScenario(rewritten));
}
