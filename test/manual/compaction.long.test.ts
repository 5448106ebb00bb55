import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { describe, expect, it, onTestFinished } from "vitest";
import { notesOn } from "../../src/cli/settings/deleting-settings.ts";
import { assignment } from "../../src/cli/settings/settings-text.ts";
import type { Client } from "../../src/index.ts";
import { createTestCluster, type TestCluster } from "../../src/testing/index.ts";
import { byTier } from "../support/seed.ts";
import { GuideFolder } from "./guide-folder.ts";
import { adapted, blocksOf, COMPACTION } from "./pages.ts";

const BLOCKS = blocksOf(COMPACTION).filter(({ language }) => language === "sh");

/** These commands send their words to the test, and print its answer. */
const ASKING_COMMANDS = `exec 3>&2
balsa() { echo "$*" >&3; IFS= read -r answer; printf %b "$answer"; }
sleep() { balsa sleep "$1"; }
date() { balsa date; }
`;

/** Rounds the sizes of files, which vary with the elections that a segment holds. */
function roughly(printed: string): string {
  const rounded = (bytes: string): string => `${Math.floor(Number(bytes) / 1000)} kB`;
  return printed.replaceAll(/\d+(?=\t[a-z]+$)/gm, rounded);
}

/** Does on a simulated cluster what one command of the page does, and returns its output. */
async function answer(cluster: TestCluster, client: Client, command: string): Promise<string> {
  const words = command.split(" ");
  const name = /(?:--log|create|delete) (\S+)/.exec(command)?.[1] ?? "";
  const settings = Object.fromEntries(words.filter((word) => word.includes("=")).map(assignment));
  const log = () => client.log(name);

  if (command === "date") return `${Math.floor(cluster.wallMs / 1000)}`;
  if (command.startsWith("log create")) {
    const { admin } = await client.logs.create(name, settings);
    const notes = notesOn(settings, await admin.settings()).map((note) => `balsa: ${note}\n`);
    return `created the log ${name}\n${notes.join("")}`;
  }
  if (command.startsWith("segments list")) {
    const { segments } = await log().admin.segments();
    const rows = segments.map((one) => [one.baseOffset, one.nextOffset, "-", one.bytes, one.state]);
    return rows.map((row) => `${row.join("\t")}\n`).join("");
  }
  if (command.startsWith("tail")) {
    const records = await cluster.read({ log: name });
    return records.map(({ key, offset }) => `${String(key)}@${offset}\n`).join("");
  }

  if (command.startsWith("sleep")) await cluster.sleep(1000 * Number(words[1]));
  else if (command.startsWith("config set")) await log().admin.changeSettings(settings);
  else if (command.startsWith("snapshot trigger")) await log().admin.triggerSnapshot();
  else if (command.startsWith("log delete")) await client.logs.delete(name);
  else if (command.startsWith("append")) {
    const pairs = words.slice(words.indexOf(":") + 1).map((word) => word.split(":"));
    await using producer = log().producer();
    await producer.appendBatch(pairs.map(([key, value]) => ({ key, value })));
  } else throw new Error(`the test does not know the command ${command}`);
  return "";
}

describe("the guide to compaction", () => {
  // Windows and ages depend on time, so a busy machine can check them only in simulated time.
  it.each([
    { commandMs: 50, typingSeconds: 1 },
    { commandMs: 700, typingSeconds: 31 },
  ])(
    "shows its output if a command takes $commandMs ms, and the reader $typingSeconds s",
    async ({ commandMs, typingSeconds }) => {
      await using cluster = await createTestCluster(byTier(1, 3), {
        seed: 1,
        maxSimulatedMs: 600_000,
      });
      const client = await cluster.connect();
      const script = BLOCKS.map((block) => block.text).join(`sleep ${typingSeconds}\n`);
      const shell = spawn("bash", ["--norc", "-ec", ASKING_COMMANDS + script]);
      onTestFinished(() => void shell.kill());
      const printed = text(shell.stdout);

      for await (const command of createInterface(shell.stderr)) {
        if (!/^(sleep|date)/.test(command)) await cluster.sleep(commandMs);
        const output = await answer(cluster, client, command);
        shell.stdin.write(`${output.replaceAll("\n", "\\n")}\n`);
      }

      const shown = BLOCKS.map(({ output = "" }) => output).join("");
      expect(roughly(await printed)).toBe(roughly(shown));
      expect((await client.logs.list()).map(({ name }) => name)).toEqual(["default"]);
    },
  );

  it("shows the output of the real commands for the first way", async () => {
    const blocks = BLOCKS.slice(0, 3);
    const script = adapted(blocks.map((block) => block.text).join(""), {
      "sleep 3": 'while balsa segments list --log "$name" 2>&1 | grep -q sealed; do sleep 1; done',
    });
    const folder = await GuideFolder.create({ oneNode: true });

    const printed = await folder.run(`balsa cluster up --detach > started 2>&1\n${script}`);

    expect(roughly(printed)).toBe(roughly(blocks.map(({ output = "" }) => output).join("")));
  });
});
