// `npm run tool -- sample COMMIT` runs this file. It needs Linux and GNU's `tar`.
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { homedir, hostname } from "node:os";
import { basename, join } from "node:path";
import { brotliCompressSync, constants } from "node:zlib";
import { expect, it, onTestFinished } from "vitest";
import { clustersOf, has, hasWholeTopics, RELEASES } from "./releases.ts";
import { archiveOf } from "./sample.ts";
import { writeCluster, writeTopics } from "./write-cluster.ts";
import {
  writeDivergedState,
  writeEmbeddedState,
  writeMarkedBackup,
  writeOpened,
} from "./write-programs.ts";

const PRIVATE = [JSON.stringify(hostname()), `${homedir()}/`, process.cwd()];

const require = createRequire(import.meta.url);
require("./neutral-host.cjs");
process.env["NODE_OPTIONS"] +=
  ` --require ${JSON.stringify(require.resolve("./neutral-host.cjs"))}`;

/** The path is stored in the data, so it is not below the user's own temporary folder. */
function neutralFolder(): string {
  const folder = mkdtempSync("/tmp/balsa-sample-");
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

it.each(RELEASES)("writes the sample of $commit", async (release) => {
  const [work, draft] = [neutralFolder(), neutralFolder()];
  const writing = { release, work, draft };
  for (const folder of [work, draft]) writeFileSync(join(folder, "keys"), "5a".repeat(32));

  // If one cluster fails, the others must end before their folder is deleted.
  const clusters = clustersOf(release).map((cluster) => writeCluster(writing, cluster));
  await Promise.allSettled(clusters);
  await Promise.all(clusters);

  if (has(release, "embeddedState")) await writeEmbeddedState(writing);
  if (has(release, "divergedState")) await writeDivergedState(writing);
  if (has(release, "open")) {
    for (const ending of ["closed", "killed"] as const) await writeOpened(writing, ending);
  }
  if (hasWholeTopics(release)) {
    await writeMarkedBackup(writing);
    // This comes last, because its idempotency keys expire ten minutes after they were written.
    await writeTopics(writing);
  }
  writeFileSync(join(draft, "written.json"), JSON.stringify({ timeMs: Date.now() }));

  const search = ["-rlF", ...PRIVATE.flatMap((text) => ["-e", text]), draft];
  expect(String(spawnSync("grep", search).stdout), "files that name this machine").toBe("");

  writeFileSync(archiveOf(release), pack(draft));
});

/** The journals are large and nearly empty. They come last, so that similar files are close. */
function pack(folder: string): Uint8Array {
  const paths = readdirSync(folder, { recursive: true, encoding: "utf8" }).toSorted();
  const isJournal = (path: string): boolean => basename(path) === "journal";
  const input = [...paths.filter((path) => !isJournal(path)), ...paths.filter(isJournal)].join(
    "\n",
  );
  const flags = ["--no-recursion", "--owner=0", "--group=0", "--numeric-owner", "--files-from=-"];
  const tar = execFileSync("tar", ["-c", "-C", folder, ...flags], { input, maxBuffer: Infinity });

  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
  return brotliCompressSync(tar, { params });
}
