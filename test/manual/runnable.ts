import { readTree } from "../support/tidy/source-file.ts";
import { NOT_RUN, RUN_ELSEWHERE } from "./exceptions.ts";
import { blockWith, markedBlocks, shellBlocks } from "./pages.ts";

export const PAGES = ["README.md", ...readTree(".", "docs").map(({ path }) => path)].filter(
  (path) => path.endsWith(".md"),
);

/** Returns the shell blocks of a page that a test runs with bash, in their order. */
export function runnableBlocks(page: string): readonly string[] {
  const exceptions = Object.keys({ ...RUN_ELSEWHERE[page], ...NOT_RUN[page] });
  const named = exceptions.map((words) => blockWith(page, words));
  const leftOut = new Set([...named, ...markedBlocks(page, "template")]);
  return shellBlocks(page).filter((block) => !leftOut.has(block));
}
