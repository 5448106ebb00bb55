import type { NodeId, Offset, Term } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import type { Control } from "../../statemachine/control.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { withFile } from "../../storage/disk/file-system.ts";
import { join, LOG_DIRECTORY } from "../../storage/disk/layout.ts";
import { stampBlock } from "../../storage/log/log-tail.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { FaultyEntry, StampInput } from "../../storage/types.ts";
import { controlEntry, membersEntry } from "../offline-entries.ts";
import { type OpenedLog, openLog, stateAtEnd } from "./opened-log.ts";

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

/** A log that is whole, as far as the survivors can make it so. */
export interface RepairedLog {
  readonly result: RescuedLog;
  /** After its last entry. */
  readonly state: LogState;
  /** Ends it with `controls`, and with an entry that names `nodeId` alone. */
  end(term: Term, nodeId: NodeId, controls: readonly Control[]): void;
}

/**
 * Repairs the `corrupt` entries of the log from the others, and cuts it where it must end.
 * @throws FatalError("corruption") when no node could go on with the result
 */
export async function repairEntries(
  opened: OpenedLog,
  corrupt: readonly FaultyEntry[],
  others: readonly WriteAheadLog[],
): Promise<RepairedLog> {
  const repaired: FaultyEntry[] = [];
  const unreadable: FaultyEntry[] = [];
  for (const entry of corrupt) {
    const isRepaired = await repairFrom(others, opened.log, entry);
    (isRepaired ? repaired : unreadable).push(entry);
  }
  const cutAt = lostEnd(opened.log, unreadable);
  const wasSealed = cutAt !== undefined && (await unsealBefore(opened, cutAt, unreadable));
  const { log } = opened;
  if (cutAt !== undefined) log.truncateSuffix(cutAt.index);
  const { committed, state } = await stateAtEnd(opened);
  // It has read what a start reads. A node applies nothing behind corruption that it finds then.
  const unapplied = log.faulty.find(({ index }) => index > committed);
  if (unapplied !== undefined) throw cannotApply(opened, unapplied);
  // A segment that was sealed keeps its end.
  const rolling = { segmentBytes: wasSealed ? 1 : Number.MAX_SAFE_INTEGER, segmentMs: undefined };
  return {
    result: { nextOffset: log.tail.nextOffset, repaired, unreadable, cutAt },
    state,
    end(term, nodeId, controls) {
      // The clock of this machine may be wrong; the log's last time is not.
      log.append(stampBlock(log.tail, rolling, term, 0, lastEntries(state, nodeId, controls)));
    },
  };
}

function cannotApply({ place }: OpenedLog, { file, index }: FaultyEntry): FatalError {
  const { name } = place.identity.log ?? {};
  const without =
    name === undefined ? "" : `; or move ${place.path} away, which gives up this copy of ${name}`;
  return new FatalError(
    "corruption",
    `${join(join(place.path, LOG_DIRECTORY), file)}: entry ${index} is corrupt, no other ` +
      "directory has it, and no checkpoint covers it, so the log could take no appends; next: " +
      `name more directories, copy this file from a backup, or restore a backup${without}`,
  );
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
  const { data, log, place, ports } = opened;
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
  const path = join(join(place.path, LOG_DIRECTORY), file);
  await withFile(ports.fileSystem, path, "write", async (segment) => {
    await segment.truncate(last.position + last.length);
    await segment.sync();
  });
  Object.assign(opened, await openLog(ports, place));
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

/** The last one names no address: the node may start on another machine. */
function lastEntries(
  { clusterVersion }: LogState,
  nodeId: NodeId,
  controls: readonly Control[],
): readonly StampInput[] {
  const version = controls.length > 0 ? SINCE_VERSION.logs : SINCE_VERSION.members;
  return [
    ...(clusterVersion < version ? [controlEntry({ control: "version", version })] : []),
    ...controls.map(controlEntry),
    membersEntry({ voters: [nodeId] }),
  ];
}
