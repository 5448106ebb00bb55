import { partitionHandle } from "../../client/topics/partition-handle.ts";
import { LogError } from "../../common/errors.ts";
import { keysOf } from "../../features/encryption/encryption.ts";
import { stateKeys } from "../../features/encryption/stored-texts.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { isKeptCut, join } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { isCorruption, losesEntries } from "../../storage/recovery/finding.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import { namesIn, type StoredLog, storedLogs } from "../../storage/recovery/stored-logs.ts";
import { type ClusterArguments, withClient } from "../connection/cluster-client.ts";
import { askEveryLog } from "../connection/cluster-logs.ts";
import { logsIn } from "./directory-logs.ts";
import { stateIn } from "./directory-state.ts";
import { isPath, segmentsIn, type SegmentView } from "./segment-view.ts";

export interface NeededKey {
  /** `plain` stands for records that are not encrypted. */
  readonly keyId: string;
  readonly logs: readonly string[];
}

/** The ids of the keys that each log needs, by the log's name. */
type KeysOfLogs = Map<string, readonly string[]>;

/** The keys that the records and the state of all logs need, on a node or in a data directory. */
export async function neededKeys(
  args: ClusterArguments,
  where: string | undefined,
): Promise<readonly NeededKey[]> {
  const all = where !== undefined && isPath(where) ? await allIn(where) : await allOn(where, args);
  const needs = new Map<string, string[]>();
  for (const [name, keyIds] of all) {
    for (const keyId of new Set(keyIds)) needs.getOrInsert(keyId, []).push(name);
  }
  return [...needs].map(([keyId, logs]) => ({ keyId, logs }));
}

async function allIn(directory: string): Promise<KeysOfLogs> {
  const all: KeysOfLogs = new Map();
  const journals = new Journals(nodeFileSystem);
  const stored = await storedLogs(nodeFileSystem, directory);
  const lost = stored.findings.find(isCorruption);
  if (lost !== undefined) throw unreadable(`the log in ${lost.file}`);

  const kept = await keptFolder(directory, stored.all);
  if (kept !== undefined) {
    throw new LogError("INVALID_ARGUMENT", `the keys of the records in ${kept} are not known`, {
      hint: "remove no key until you have saved those records and deleted that folder",
    });
  }

  for (const { name, path } of await logsIn(directory)) {
    const log = `the log ${name} in ${path}`;
    if ((await journals.check(path))?.some(losesEntries)) throw unreadable(`the end of ${log}`);
    const unread: number[] = [];
    const state = await stateIn(path, journals, (index) => unread.push(index));
    if (unread.length > 0) throw unreadable(`entry ${unread[0]} of ${log}`);

    const segments = await segmentsIn(path, journals);
    // A log that the cluster has lost may have the name of another one.
    const known = all.get(name) ?? [];
    if (state !== undefined) {
      all.set(name, [...known, ...remoteKeys(state), ...keysIn(segments), ...stateKeys(state)]);
    } else if (segments.some(({ lastIndex }) => lastIndex > 0)) {
      throw unreadable(`the state of ${log}`);
    }
  }

  return all;
}

/** Returns a folder with records that belong to no log, such as one that a rescue has kept. */
async function keptFolder(
  directory: string,
  logs: readonly StoredLog[],
): Promise<string | undefined> {
  for (const path of [directory, ...logs.map((log) => log.path)]) {
    const cut = (await namesIn(nodeFileSystem, path))?.find(isKeptCut);
    if (cut !== undefined) return join(path, cut);
  }
  return logs.find(({ state }) => state === undefined)?.path;
}

function unreadable(what: string): LogError {
  return new LogError("CORRUPT", `${what} cannot be read`, {
    hint: "its keys are not known, so ask a running node",
  });
}

function allOn(member: string | undefined, args: ClusterArguments): Promise<KeysOfLogs> {
  return withClient(args, async (client) => {
    const all: KeysOfLogs = new Map();
    for (const { id, name } of await askEveryLog(args)) {
      const { admin } = partitionHandle(client, name, id);
      const answer = await admin.segments({ member, keys: true });
      all.set(name, [...keysIn(answer.segments), ...(answer.stateKeys?.keyIds ?? [])]);
    }
    return all;
  });
}

/** Returns the keys of the uploaded segments, of which a directory may have no file. */
function remoteKeys({ encryptionKeys, remote }: LogState): readonly string[] {
  const { segments = [] } = remote ?? {};
  return segments.flatMap((one) => keysOf(encryptionKeys, { ...one, file: one.object }));
}

function keysIn(segments: readonly Pick<SegmentView, "keyIds">[]): readonly string[] {
  return segments.flatMap(({ keyIds = [] }) => keyIds);
}
