import { once } from "node:events";
import { describe, expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import { GuideFolder, type Shell } from "./guide-folder.ts";
import { type Block, blocksOf, isTemplate, WITH_OUTPUT } from "./pages.ts";

/** A whole program begins with a comment that names its file. */
const FILE_NAME = /^(?:\/\/|#) (\S+\.(?:mjs|py))\n/;

const countLines = (text: string): number => text.split("\n").length;

async function runToEnd(folder: GuideFolder, { text, output }: Block): Promise<void> {
  const shell = folder.start(text);
  await once(shell.process, "exit");
  expect(shell.process.exitCode, `${text}\n${shell.printed()}`).toBe(0);
  if (output !== undefined) expect(shell.printed(), text).toBe(folder.withFreePorts(output));
}

/** Waits until the program has printed its output, and leaves it running. */
async function keepRunning(folder: GuideFolder, { text, output = "" }: Block): Promise<Shell> {
  const shell = folder.start(`exec ${text}`);
  await eventually(
    `the output of ${text}`,
    () => shell.process.exitCode !== null || countLines(shell.printed()) >= countLines(output),
  );
  expect(shell.printed(), text).toBe(folder.withFreePorts(output));
  return shell;
}

async function pressCtrlC(shell: Shell): Promise<void> {
  expect(shell.process.exitCode, shell.printed()).toBeNull();
  shell.process.kill("SIGINT");
  expect(await once(shell.process, "exit"), shell.printed()).toEqual([0, null]);
}

async function follow(folder: GuideFolder, page: string): Promise<void> {
  const running: Shell[] = [];
  for (const block of blocksOf(page)) {
    const fileName = FILE_NAME.exec(block.text)?.[1];
    if (fileName !== undefined) folder.save(fileName, block.text);
    else if (block.language !== "sh" || isTemplate(block.text)) continue;
    else if (block.text.includes("until Ctrl-C")) running.push(await keepRunning(folder, block));
    else await runToEnd(folder, block);
  }
  for (const shell of running) await pressCtrlC(shell);
}

describe("the programs of the guide", () => {
  it("print what their pages say, and end at Ctrl-C", async () => {
    const folder = await GuideFolder.create();
    for (const page of WITH_OUTPUT) {
      const shown = blocksOf(page).filter(({ language, output }) => language === "sh" && output);
      expect(shown, `${page} shows no output`).not.toEqual([]);
      await follow(folder, page);
    }
  });
});
