import type { NodeId, Offset, Term } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import { encodeControl } from "../../statemachine/control.ts";
import { encodeMembers } from "../../statemachine/members.ts";
import { withFile } from "../../storage/disk/file-system.ts";
import { join, LOG_DIRECTORY } from "../../storage/disk/layout.ts";
import { stampBlock } from "../../storage/log/log-tail.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { FaultyEntry, StampInput } from "../../storage/types.ts";
import { type OpenedLog, openLog, stateAtEnd } from "./opened-log.ts";
import type { UsableSurvivor } from "./survivors.ts";

/** What becomes of the log with which the cluster goes on. */
export interface RescuedLog {
  readonly nextOffset: Offset;
  /** Its corrupt entries of which another directory has an intact copy. */
  readonly repaired: readonly FaultyEntry[];
  /** The others. */
  readonly unreadable: readonly FaultyEntry[];
  /** It ends before this one of them: no leader could begin with it. */
  readonly cutAt: FaultyEntry | undefined;
}

/** Repairs the log from the others, and ends it with an entry that names `nodeId` alone. */
export async function renew(
  opened: OpenedLog,
  { log: found, nodeId }: UsableSurvivor,
  others: readonly WriteAheadLog[],
  term: Term,
): Promise<RescuedLog> {
  const repaired: FaultyEntry[] = [];
  const unreadable: FaultyEntry[] = [];
  for (const entry of found.corrupt) {
    const isRepaired = await repairFrom(others, opened.log, entry);
    (isRepaired ? repaired : unreadable).push(entry);
  }
  const cutAt = lostEnd(opened.log, unreadable);
  const wasSealed = cutAt !== undefined && (await unsealBefore(opened, cutAt, unreadable));
  const { log } = opened;
  if (cutAt !== undefined) log.truncateSuffix(cutAt.index);
  const { nextOffset } = log.tail;
  // A segment that was sealed keeps its end.
  const rolling = { segmentBytes: wasSealed ? 1 : Number.MAX_SAFE_INTEGER, segmentMs: undefined };
  const entries = await soleMember(opened, nodeId);
  // The clock of this machine may be wrong; the log's last time is not.
  log.append(stampBlock(log.tail, rolling, term, 0, entries));
  return { nextOffset, repaired, unreadable, cutAt };
}

/**
 * The corrupt entry before which the log has to end. A sealed segment may keep one: readers stop
 * there, and the log goes on. With any other a leader cannot begin.
 */
function lostEnd(log: WriteAheadLog, unreadable: readonly FaultyEntry[]): FaultyEntry | undefined {
  const open = log.segments().filter(({ state }) => state !== "sealed");
  return unreadable.find(({ file }) => open.some((segment) => segment.file === file));
}

/**
 * A footer proves that the next entry was committed. So that the log can end before `entry`, this
 * removes the footer before it, and its checkpoint. A node writes both again.
 * @returns whether there was such a footer
 * @throws FatalError("corruption") when the log cannot end there
 */
async function unsealBefore(
  opened: OpenedLog,
  entry: FaultyEntry,
  unreadable: readonly FaultyEntry[],
): Promise<boolean> {
  const { data, log, place } = opened;
  const sealed = log.segments().findLast(({ state }) => state === "sealed");
  if (sealed === undefined || entry.index > sealed.lastIndex + 1) return false;
  const { file, lastIndex, storedBytes } = sealed;
  const last = await log.locateEntry(lastIndex);
  const isIntact = unreadable.every((one) => one.file !== file);
  if (entry.index <= lastIndex || last === undefined || storedBytes !== undefined || !isIntact)
    throw new FatalError(
      "corruption",
      `${entry.file}: entry ${entry.index} is corrupt, no other directory has it, and the log ` +
        "cannot end there; next: name more directories, leave this one out, or restore a backup",
    );
  await data.checkpoints.prune((index) => index !== lastIndex);
  await data.close();
  const { fileSystem, nodeId, path, random } = place;
  await withFile(fileSystem, join(join(path, LOG_DIRECTORY), file), "write", async (segment) => {
    await segment.truncate(last.position + last.length);
    await segment.sync();
  });
  Object.assign(opened, await openLog(fileSystem, random, path, nodeId));
  return true;
}

async function repairFrom(
  others: readonly WriteAheadLog[],
  log: WriteAheadLog,
  entry: FaultyEntry,
): Promise<boolean> {
  const { index } = entry;
  for (const other of others) {
    const found = await other.possession(entry);
    if (found.kind !== "have") continue;
    // A log repairs only what it knows to be corrupt, and notices it by reading.
    await Promise.resolve(log.read(index, 1, index)).catch(unlessCorrupt);
    await log.repair(found.frame);
    return true;
  }
  return false;
}

function unlessCorrupt(thrown: unknown): void {
  if (!(thrown instanceof LogError)) throw thrown;
}

/** The entry names no address: the node may start on another machine, and its options say where. */
async function soleMember(
  { data, log }: OpenedLog,
  nodeId: NodeId,
): Promise<readonly StampInput[]> {
  const { clusterVersion } = await stateAtEnd({ data, log });
  const version = SINCE_VERSION.members;
  const entry = (type: "config" | "control", payload: Uint8Array): StampInput => ({
    type,
    payload,
    recordCount: 0,
    producer: undefined,
  });
  return [
    ...(clusterVersion < version
      ? [entry("control", encodeControl({ control: "version", version }))]
      : []),
    entry("config", encodeMembers({ voters: [nodeId] })),
  ];
}
