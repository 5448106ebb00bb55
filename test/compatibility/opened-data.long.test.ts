import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { open } from "../../src/embedding/create-node.ts";
import { type Client, codecs } from "../../src/index.ts";
import { balsa } from "../cli/run-balsa.ts";
import { PreviousRelease } from "../support/previous-release.ts";

const RELEASES = ["205b0aab", "1333caec", "965dfad4"];
const ORDERS = Array.from({ length: 40 }, (_, at) => `order ${at} `.padEnd(200, "."));

/** Fills several segments and a compacted log. Without `close()`, the journal has the last ones. */
const PROGRAM = `
  import { open } from "balsa/node";
  const [directory, ending, ...orders] = process.argv.slice(1);
  const log = await open(directory, { settings: { segmentBytes: 2048 } });

  const prices = await log.logs.create("prices", { cleanupPolicy: "compact" });
  for (const value of ["1", "2"]) await prices.producer().append({ key: "tea", value });
  await prices.admin.triggerSnapshot();
  await prices.producer().append({ key: "milk", value: "3" });
  for (const value of orders) await log.producer().append({ value });

  if (ending === "kill") process.kill(process.pid, "SIGKILL");
  await log.close();
`;

async function valuesOf(log: Pick<Client, "tail">): Promise<readonly unknown[]> {
  const values = [];
  for await (const { value } of log.tail({ from: "start", to: "end", codec: codecs.text })) {
    values.push(value);
  }
  return values;
}

describe.each(RELEASES)("a folder that `open` of release %s wrote", (commit) => {
  it.each(["close", "kill"])("opens whole and takes more after a %s", async (ending) => {
    const directory = mkdtempSync(join(tmpdir(), "balsa-opened-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const words = ["--input-type=module", "--eval", PROGRAM, directory, ending, ...ORDERS];
    const { stderr } = spawnSync(process.execPath, words, {
      cwd: new PreviousRelease(commit).directory,
    });
    expect(String(stderr)).toBe("");

    const log = await open(directory);
    await log.producer().append({ value: "new" });

    expect(await valuesOf(log)).toEqual([...ORDERS, "new"]);
    expect(await valuesOf(log.log("prices"))).toEqual(["2", "3"]);
    expect(await log.admin.settings()).toMatchObject({ segmentBytes: 2048 });

    await log.close();
    expect(await balsa(["verify", directory])).toMatchObject({ code: 0 });
  });
});
