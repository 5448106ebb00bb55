import { readFileSync } from "node:fs";

/** Returns the README's program for `endpoint`. It is valid as TypeScript and as JavaScript. */
export function readmeProgram(endpoint: string): string {
  const readme = readFileSync(new URL("../../README.md", import.meta.url), "utf8");
  const [, program = ""] = /```ts\n([^]*?)```/.exec(readme) ?? [];
  return program.replace("127.0.0.1:7101", endpoint);
}
