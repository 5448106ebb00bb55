// @module-tag longest
import { describe, expect, it } from "vitest";
import { NOT_RUN, RUN_ELSEWHERE } from "./exceptions.ts";
import { GuideFolder } from "./guide-folder.ts";
import {
  COMPACTION,
  DISASTER_RECOVERY,
  ELECTIONS,
  FAULTS,
  markedBlocks,
  ONE_PROCESS,
  REPLICATION,
  WITH_OUTPUT,
} from "./pages.ts";
import { PAGES, runnableBlocks } from "./runnable.ts";
import { runLines } from "../support/surface/command-lines.ts";

/** The pages that a reader follows in one folder, in their order. */
const PLAIN = [
  "docs/guide/start.md",
  "docs/guide/snapshots.md",
  "docs/guide/web-ui.md",
  "docs/guide/http.md",
  "docs/guide/kafka.md",
  "docs/guide/shipping-logs.md",
  "docs/guide/log-shippers.md",
  "docs/guide/troubleshooting.md",
  "docs/guide/monitoring.md",
  "docs/guide/upgrading.md",
  "docs/guide/replacing-nodes.md",
  "docs/guide/retention.md",
  "docs/reference/maelstrom.md",
];
const WITH_TLS = ["docs/guide/tls.md", "docs/guide/rights.md", "docs/guide/backups.md"];

/** Each of these pages starts its own cluster. The pattern shows that its task was done. */
const ALONE = {
  "docs/guide/remote-storage.md": /^5000$/m,
  "docs/guide/encryption.md": /^not found in the files$/m,
};

/** These blocks continue the cluster with TLS, although their pages are about the plain one. */
const NEED_TLS = PLAIN.flatMap((page) => markedBlocks(page, "with-tls"));

/** Runs the blocks in one shell, which ends at the first failure. */
async function follow(blocks: readonly string[], { oneNode = false } = {}): Promise<string> {
  const folder = await GuideFolder.create({ oneNode });
  // `balsa check` exits with 5 if the disk of this machine is nearly full.
  const script = blocks.join("").replace(/^balsa check\b/gm, "balsa check || [ $? = 5 ]");
  return folder.run(script, { traced: true });
}

/** Returns the words after `balsa` of each command in a block. */
function balsaCommands(block: string): readonly (readonly string[])[] {
  const lines = block.replaceAll("\\\n", " ").matchAll(/^balsa (.*)/gm);
  return [...lines].map(([, words = ""]) => words.trim().split(/\s+/));
}

describe("the commands of the manual", () => {
  it("lead from an empty folder to replaced members and a compacted log", async () => {
    const printed = await follow(
      PLAIN.flatMap(runnableBlocks).filter((block) => !NEED_TLS.includes(block)),
    );
    expect(printed).toMatch(/^hello, raft\n42$/m);
    expect(printed).toMatch(/^n\d freed .*: it (deleted|keeps) [23] segments /m);
    expect(printed).toMatch(/^11 k$/m);
    // `curl` also ends with 0 when a request is refused.
    expect(printed.match(/\{"records":\d+,"firstOffset"/g)).toHaveLength(4);
    expect(printed).toMatch(/^\{"host":"web-2","took":1\.50\}$/m);
    expect(printed).toMatch(/^hello\nhello again$/m);
    expect(printed).toContain('"key":"o-1","value":"42"');
    expect(printed).toMatch(/^n1 +voter .*\nn2 +voter .*\nn4 +voter /m);
    expect(printed).toMatch(/^n5 +voter /m);
    expect(printed).toMatch(/^http:.*#live&token=/m);
    expect(printed).toContain('"type":"log_append_ok"');
  });

  it("lead to a cluster with TLS, its backup, its restore and a replaced member", async () => {
    const printed = await follow([...WITH_TLS.flatMap(runnableBlocks), ...NEED_TLS]);
    expect(printed).toMatch(/^hello, TLS$/m);
    expect(printed).toContain('"value":"hello, HTTPS"');
    expect(printed).toMatch(/^n1 +voter .*\nn2 +voter .*\nn4 +voter /m);
  });

  it.each(Object.entries(ALONE))("do the task of %s in an empty folder", async (page, result) => {
    // A search in the folders of all three nodes must not fail only because two are missing.
    const blocks = ["mkdir -p data/n2 data/n3\n", ...runnableBlocks(page)];
    expect(await follow(blocks, { oneNode: true })).toMatch(result);
  });

  it("are all run, unless they are templates or named exceptions", () => {
    const runnable = PAGES.filter((page) => runnableBlocks(page).length > 0);
    const followed = [
      ELECTIONS,
      COMPACTION,
      DISASTER_RECOVERY,
      FAULTS,
      ONE_PROCESS,
      REPLICATION,
      ...PLAIN,
      ...WITH_TLS,
      ...WITH_OUTPUT,
      ...Object.keys(ALONE),
    ];
    expect(new Set(runnable)).toEqual(new Set(followed));
    expect(PAGES).toEqual(expect.arrayContaining(Object.keys({ ...RUN_ELSEWHERE, ...NOT_RUN })));
  });

  it("use only existing commands and flags in the templates", async () => {
    const commands = PAGES.flatMap((page) => markedBlocks(page, "template")).flatMap(balsaCommands);
    expect(commands).not.toEqual([]);
    const nameOf = (words: readonly string[]) =>
      /^[a-z]+( [a-z]+(?= |$))?/.exec(words.join(" "))?.[0] ?? "";
    const names = [...new Set(commands.map(nameOf))];
    const helps = await runLines(
      process.cwd(),
      names.map((name) => `${name} --help`),
    );
    for (const words of commands) {
      const name = nameOf(words);
      const help = helps[names.indexOf(name)]?.stdout ?? "";
      expect(help.split("\n", 1)[0]).toContain(`balsa ${name}`);
      for (const flag of words.filter((word) => word.startsWith("-"))) {
        expect(help, `balsa ${name} ${flag}`).toMatch(new RegExp(` ${flag}[ ,\\n]`));
      }
    }
  });
});
