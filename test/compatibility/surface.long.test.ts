import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { PreviousRelease, RELEASES } from "../support/previous-release.ts";
import { addAnswers, addSupervised } from "../support/surface/answers.ts";
import { addCommands, addProtobuf, addTables } from "../support/surface/definitions.ts";
import { addExports } from "../support/surface/exports.ts";
import { Surface } from "../support/surface/surface.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The list of what the releases offer. `UPDATE=1` adds what the newest one offers. */
const LIST = new URL("surface.txt", import.meta.url);

/** Collects the surface in the same way for the releases and for the current program. */
async function surfaceOf(root: string, surface = new Surface()): Promise<Surface> {
  await addExports(surface, root);
  await addCommands(surface, root);
  await addTables(surface, root);
  addProtobuf(surface, root);
  await addAnswers(surface, root);
  await addSupervised(surface, root);
  return surface;
}

describe("the public surface", () => {
  it("has everything that a release had", async () => {
    const released = Surface.parse(readFileSync(LIST, "utf8"));
    if (process.env["UPDATE"] === "1") {
      const { directory } = new PreviousRelease(RELEASES.at(-1)?.commit ?? "", { withTypes: true });
      writeFileSync(LIST, (await surfaceOf(directory, released)).text());
    }
    expect(released.missingIn(await surfaceOf(ROOT))).toEqual([]);
  });

  it("fails the comparison if a key was removed, but not if one was added", () => {
    const [before, after] = [new Surface(), new Surface()];
    before.addKeys("info", { settings: [{ retentionMs: null, segmentBytes: 1 }] });
    after.addKeys("info", { settings: [{ segmentBytes: 1, added: 2 }], more: 3 });
    expect(Surface.parse(before.text()).missingIn(after)).toEqual(["info.settings[]: retentionMs"]);
  });
});
