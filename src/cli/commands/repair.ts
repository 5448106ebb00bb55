import { join, LOGS_DIRECTORY } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { COPY_AGAIN, FROM_BACKUP, withoutPeers } from "../../storage/recovery/finding.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import {
  repairDataDirectory,
  type RepairFinding,
  type RepairKind,
} from "../../storage/recovery/repair.ts";
import { storedIdentity } from "../../storage/recovery/stored-logs.ts";
import { RESCUE_ALONE, START_EMPTY } from "../../storage/disk/corruption.ts";
import { defineCommand } from "../command.ts";
import { messageAbout } from "../../common/log-hints.ts";
import { parsePath } from "../../common/text/quantity.ts";
import { logsIn, onlyLogFlag } from "../directories/directory-logs.ts";
import { isOnlyMember } from "../directories/directory-state.ts";
import { corruptionFound, invalidValue } from "../failure.ts";
import { printObject, printRows, writeText } from "../output/output.ts";

export const repair = defineCommand({
  details:
    "Lists what is wrong in any log, and what can repair it. Changes nothing without --apply.\n\n" +
    "mend    this disk: a record from its second copy, index entries and footers from frames\n" +
    "start   the next start of the node; nothing is lost until then\n" +
    "peers   the other nodes: the node fetches the bytes; a single node needs a backup\n" +
    "stuck   nothing; the node does not start, closes the log, or takes part without a vote\n" +
    "unused  nothing is needed: the node ignores this file\n\n" +
    "Nothing that was acknowledged is ever cut off. Exit code 8 when corruption remains, 6 when\n" +
    "the directory is in use.",
  positionals: {
    dir: { required: true, read: parsePath, describe: "A data directory: data/n1" },
  },
  flags: {
    apply: { type: "boolean", describe: "Repair what this disk can repair" },
    ...onlyLogFlag,
  },
  examples: [
    ["repair data/n1", "what would be done"],
    ["repair data/n1 --apply", "do it"],
  ],
  async run({ dir, apply, log, writeOut }) {
    await requireDataDirectory(dir);
    const only = log === undefined ? undefined : (await logsIn(dir, log)).map(({ path }) => path);
    const all = apply
      ? await repairDataDirectory(nodeFileSystem, dir, { apply, only })
      : await findOnly(dir, only);

    const isAlone = all.length > 0 && (await isOnlyMember(dir, new Journals(nodeFileSystem)));
    const findings = isAlone ? all.map((one) => ({ ...one, what: withoutPeers(one.what) })) : all;
    const steps = isAlone ? STEPS_ALONE : STEPS;
    // An interrupted write does not count as corruption, because the next start repairs it.
    const remaining = findings.filter(
      ({ kind }) => kind !== "start" && kind !== "unused" && !(apply && kind === "mend"),
    );

    if (writeOut === "json") {
      const object = { path: dir, applied: apply, remaining: remaining.length, findings };
      await printObject("json", object, "");
    } else {
      if (findings.length > 0 || writeOut !== "table") {
        await printRows(writeOut, findings, [
          { header: "REPAIR", value: ({ kind }) => steps[kind][apply ? 1 : 0] },
          { header: "WHERE", value: placeOf },
          { header: "ENTRY", align: "right", value: ({ index }) => index ?? "-" },
          { header: "TERM", align: "right", value: ({ term }) => term ?? "-" },
          { header: "WHAT", value: ({ what }) => what },
        ]);
      }
      if (writeOut === "table") await writeText(`${dir}: ${summaryOf(findings, apply, isAlone)}\n`);
    }

    const places = remaining.map((found) => `${placeOf(found)}: ${found.what.split(";")[0]}`);
    if (places.length === 0) return;

    const logs = await logsIn(dir);
    const first = logs.findLast(({ path }) => remaining[0]?.file.startsWith(path));
    const what = messageAbout(first?.name, "corruption remains");
    const folders = logs.filter(({ path }) => remaining.some(({ file }) => file === path));
    const hint = (await hintForCopies(folders)) ?? hintFor(remaining, dir, isAlone);
    throw corruptionFound(what, places, hint);
  },
});

/** The text for each kind of repair, without `--apply` and with it. */
const STEPS: Readonly<Record<RepairKind, readonly [planned: string, done: string]>> = {
  mend: ["would be repaired", "repaired"],
  start: ["the next start repairs it", "the next start repairs it"],
  peers: ["the other nodes have to provide it", "the other nodes have to provide it"],
  stuck: ["cannot be repaired", "cannot be repaired"],
  unused: ["not used", "not used"],
};
const STEPS_ALONE: typeof STEPS = { ...STEPS, peers: ["needs a backup", "needs a backup"] };

const OWN_NAMES = /^(?:identity\.[01]|hard-state\.[01]|log)$/;

/**
 * Checks that `path` is a data directory. Otherwise a mistyped path would look like a data
 * directory that has lost all its files.
 */
export async function requireDataDirectory(path: string): Promise<void> {
  const names = await nodeFileSystem.list(path);
  const { log } = (await storedIdentity(nodeFileSystem, path)) ?? {};
  // The folder of a named log is refused, because the node's lock is in the data directory.
  if (log !== undefined) {
    throw invalidValue(
      "<dir>",
      `${path} belongs to the log ${log.name}`,
      "name the data directory, which is two levels above",
    );
  }

  if (names === undefined || names.some((name) => OWN_NAMES.test(name))) return;
  throw invalidValue(
    "<dir>",
    `${path} is not a data directory`,
    "name the data directory of a node, such as data/n1",
  );
}

/**
 * Finds corruption without repairing it. It takes the lock, because the unfinished writes of a
 * running node would look like corruption.
 */
async function findOnly(
  path: string,
  only: readonly string[] | undefined,
): Promise<readonly RepairFinding[]> {
  const names = await nodeFileSystem.list(path);
  // `repairDataDirectory` reports a missing directory.
  await using _lock = names === undefined ? undefined : await nodeFileSystem.lock(path);
  return await repairDataDirectory(nodeFileSystem, path, { apply: false, only });
}

function summaryOf(findings: readonly RepairFinding[], apply: boolean, isAlone: boolean): string {
  const parts = [
    ["mend", apply ? "repaired" : "to repair"],
    ["start", "left to the next start"],
    ["peers", isAlone ? "to take from a backup" : "left to the other nodes"],
    ["stuck", "that cannot be repaired"],
    ["unused", "not used"],
  ].flatMap(([wanted, text]) => {
    const { length } = findings.filter(({ kind }) => kind === wanted);
    return length === 0 ? [] : [`${length} ${text}`];
  });
  return parts.join(", ") || "nothing to repair";
}

/**
 * Returns the next step if a log's folder was copied without its journal. That step comes before
 * all others, because a node that starts with such a copy may lose its right to vote.
 */
async function hintForCopies(folders: readonly { path: string }[]): Promise<string | undefined> {
  const journals = new Journals(nodeFileSystem);
  for (const { path } of folders) {
    // All other findings of this check name a file.
    const detached = (await journals.check(path))?.find(({ file }) => file === path);
    if (detached !== undefined) return COPY_AGAIN;
  }
  return undefined;
}

function hintFor(remaining: readonly RepairFinding[], path: string, isAlone: boolean): string {
  const has = (wanted: RepairKind) => remaining.some(({ kind }) => kind === wanted);
  const isOfNamedLog = ({ file }: RepairFinding) =>
    file.startsWith(join(path, `${LOGS_DIRECTORY}/`));
  if (has("stuck") && remaining.every((found) => found.kind !== "stuck" || isOfNamedLog(found))) {
    return "start the node: its message or `balsa check` says how to get this log back";
  }
  if (has("stuck")) return isAlone ? RESCUE_ALONE : START_EMPTY;
  if (has("mend")) return `\`balsa repair ${path} --apply\` repairs what it can`;
  return isAlone ? FROM_BACKUP : "start the node: it fetches what is corrupt from the others";
}

function placeOf({ file, byte }: RepairFinding): string {
  return byte === undefined ? file : `${file} at byte ${byte}`;
}
