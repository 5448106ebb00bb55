import { describe, expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import { GuideFolder, pressCtrlC, type Shell, waitForOutput } from "./guide-folder.ts";
import {
  adapted,
  type Block,
  blocksOf,
  blockWith,
  fileNameOf,
  markedBlocks,
  WITH_OUTPUT,
} from "./pages.ts";

const countLines = (text: string): number => text.split("\n").length;

async function runToEnd(folder: GuideFolder, { text, output }: Block): Promise<void> {
  const printed = await folder.run(text);
  if (output !== undefined) expect(printed, text).toBe(folder.withFreePorts(output));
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

async function follow(folder: GuideFolder, page: string): Promise<void> {
  const running: Shell[] = [];
  for (const block of blocksOf(page)) {
    const fileName = fileNameOf(block);
    if (fileName !== undefined) folder.save(fileName, block.text);
    else if (block.language !== "sh" || block.mark === "template") continue;
    else if (block.mark === "until-ctrl-c") running.push(await keepRunning(folder, block));
    else await runToEnd(folder, block);
  }
  for (const shell of running) await pressCtrlC(shell);
}

describe("the programs of the guide", () => {
  it("print what their pages say, and end at Ctrl-C", async () => {
    const folder = await GuideFolder.create({ oneNode: true });
    for (const page of WITH_OUTPUT) {
      const shown = blocksOf(page).filter(({ language, output }) => language === "sh" && output);
      expect(shown, `${page} shows no output`).not.toEqual([]);
      await follow(folder, page);
    }
  });

  it("free the id of a unique job that has run, and do not run its tombstone", async () => {
    const blocks = blocksOf("docs/guide/queue-recipes.md");
    const folder = await GuideFolder.create({ oneNode: true });
    for (const block of blocks) {
      const fileName = fileNameOf(block);
      if (fileName !== undefined) folder.save(fileName, block.text);
    }
    await folder.run("balsa cluster up --detach");

    const exporting = blocks.find(({ text }) => text === "node exports.mjs\n")!;
    await pressCtrlC(await keepRunning(folder, exporting));
    await pressCtrlC(await keepRunning(folder, exporting));
  });

  it("move a topic with stray keys, and bring back no deleted or older value", async () => {
    const page = "docs/reference/keys-and-values.md";
    const folder = await GuideFolder.create({ oneNode: true });
    folder.save("move.mjs", blocksOf(page).find(fileNameOf)!.text);
    await folder.run(`balsa cluster up --detach
      balsa log create people cleanup.policy=compact key.routing=any --partitions 3
      balsa kv put --log people@0 changed old
      balsa kv put --log people@0 changed new
      balsa kv put --log people@1 deleted old
      balsa kv del --log people@1 deleted
      balsa kv put --log people@1 twice old
      balsa kv del --log people@2 twice`);

    const [create, move] = markedBlocks(page, "template")[0]!.trim().split("\n");
    expect(await folder.run(`${create} > /dev/null 2>&1; ${move} || echo failed`)).toBe(
      "left out, because it is in several partitions: twice\nfailed\n",
    );
    const listed = JSON.parse(await folder.run("balsa kv ls --log people2 --json"));
    expect(listed).toMatchObject([{ key: "changed", value: "new" }]);
    expect(await folder.run("balsa kv get --log people2 changed")).toContain("new");

    const records = await folder.run("balsa tail --log people --key twice -o start -e --json");
    expect(JSON.parse(records)).toMatchObject([{ value: "old" }, { value: null }]);
    expect(await folder.run(`${move} || true`)).toContain("the new topic has records");
  });

  it("keep the same balances in three embedded nodes", async () => {
    const page = "docs/guide/state-machine.md";
    const [program, , answers] = blocksOf(page);
    const folder = await GuideFolder.create();
    // The folder has copies of these files with free ports.
    folder.save("accounts.mjs", adapted(program!.text, { "node_modules/balsa/cluster/": "" }));
    const lines = blockWith(page, "node accounts.mjs").match(/^node .*/gm) ?? [];
    const terminals = lines.map((line) => folder.start(line, { hasInput: true }));
    const inputs = ["alice 100\n", "alice -70\n", "alice -70\nalice\n"];
    for (const [at, terminal] of terminals.entries()) {
      terminal.process.stdin?.write(inputs[at]);
      await waitForOutput(terminal, /^alice has .*\n/m);
    }
    const printed = terminals.map((terminal) => terminal.printed()).join("");
    // On a busy machine, the nodes may also print warnings.
    expect(printed.match(/^(alice|refused).*\n/gm)?.join("")).toBe(answers!.text);
  });
});
