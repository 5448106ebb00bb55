import { LogIndex, type NodeId } from "../../common/brand.ts";
import { sleep } from "../../common/scope.ts";
import type { LogEnds } from "../../raft/index.ts";
import type { LogDirectory } from "../../storage/log-directory.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import { newestInLog } from "../../storage/recovery/recover-log.ts";
import { decodeCheckpoint } from "../../storage/snapshots/checkpoint-file.ts";
import { type CheckpointStore, isIntact } from "../../storage/snapshots/checkpoints.ts";
import type { Checkpoint } from "../../storage/types.ts";
import { firstCheckpoint, termAt } from "../checkpoints/checkpoints.ts";
import { conflictOf } from "../guards/conflict.ts";
import type { LogContext } from "../log-context.ts";
import { fetchWhole, untilStopped } from "./compacted-repair.ts";

type Context = LogContext & { readonly log: WriteAheadLog; readonly directory: LogDirectory };

/**
 * How many times a starting node asks all peers for a checkpoint. The peers may be starting too.
 */
const START_ROUNDS = 10;
const START_PAUSE_MS = 1000;

/**
 * Returns the index at which the log starts if the checkpoint there is missing or corrupt. This
 * node cannot compute it again, because the entries before it are deleted, and cannot send a
 * snapshot without it.
 */
export function missingCheckpoint(
  log: Pick<WriteAheadLog, "start">,
  checkpoints: Pick<CheckpointStore, "list">,
): LogIndex | undefined {
  const { index } = log.start.last;
  return index === 0 || isIntact(checkpoints, index) ? undefined : index;
}

/**
 * Fetches the missing checkpoint at the start of the log, and returns whether that helped. The peer
 * may send a later one, up to which the cleaner can then delete the segments.
 */
export async function repairCheckpoint(context: Context, peer: NodeId): Promise<boolean> {
  const { log, directory } = context;
  const missing = missingCheckpoint(log, directory.checkpoints);
  if (missing === undefined) return false;

  const checkpoint = await fetchCheckpoint(context, peer, missing);
  if (checkpoint === undefined || !isInLog(checkpoint, log)) return false;
  const first = firstCheckpoint(log, directory.checkpoints);
  if (first !== undefined && first <= checkpoint.start.last.index) return false;

  await save(context, peer, checkpoint);
  return true;
}

/**
 * Fetches a checkpoint if the log has no intact one to start from. If no peer has one that fits,
 * the start then fails and names what is lost.
 * @param describe tells the peers how far the log reaches, so that their election need not wait
 */
export async function fetchStartCheckpoint(
  context: Context,
  describe: (ends: LogEnds) => void,
): Promise<void> {
  const { directory, log, members, scheduler, stopped } = context;
  if (log.start.last.index === 0) return;
  if ((await newestInLog(directory.checkpoints, log)) !== undefined) return;

  for (let round = 1; round <= START_ROUNDS && !stopped.aborted; round++) {
    // The log's members are unknown without the checkpoint, and its founders may all be gone.
    for (const peer of members.contacts) {
      const checkpoint = await fetchCheckpoint(context, peer, log.start.last.index);
      if (checkpoint === undefined) continue;
      if (isInLog(checkpoint, log)) return save(context, peer, checkpoint);
      if (await mayReplaceLog(context, peer, checkpoint)) {
        return replaceLog(context, peer, checkpoint);
      }
    }

    // The term of a corrupt entry proves nothing.
    if (round === 1 && log.corrupt.length === 0) describe(endsOf(log));
    if (round < START_ROUNDS) {
      await sleep(scheduler, START_PAUSE_MS, stopped).catch(() => undefined);
    }
  }
}

function endsOf(log: WriteAheadLog): LogEnds {
  const index = log.knownCommit;
  const term = termAt(log.terms(), index);
  return { last: log.tail.last, committed: term === undefined ? log.start.last : { index, term } };
}

/** A checkpoint follows from the log alone, and equal chains mean equal logs up to that point. */
function isInLog({ start: { last, chain, nextOffset } }: Checkpoint, log: WriteAheadLog): boolean {
  if (last.index === log.start.last.index && nextOffset !== log.start.nextOffset) return false;
  return termAt(log.terms(), last.index) === last.term && log.chainAt(last.index) === chain;
}

/** Raft lets a snapshot replace a log that lacks the snapshot's last entry. */
async function mayReplaceLog(
  context: Context,
  peer: NodeId,
  { start: { last } }: Checkpoint,
): Promise<boolean> {
  const { log } = context;
  if (last.index <= log.knownCommit || termAt(log.terms(), last.index) === last.term) return false;
  // The term of a corrupt entry proves nothing.
  if (log.corrupt.some(({ index }) => index >= last.index)) return false;
  // If the cluster has lost committed entries, this log or the peer's belongs to another history.
  if (conflictOf(context) !== undefined || last.term < log.tail.last.term) return false;

  // A checkpoint is a whole snapshot only if all records before it are trimmed or in remote
  // storage. Only then does the peer also answer for the entry before it.
  return (await fetchCheckpoint(context, peer, LogIndex(last.index - 1))) !== undefined;
}

/** Installs the checkpoint as a snapshot. After a crash before the reset, it is fetched again. */
async function replaceLog(context: Context, peer: NodeId, checkpoint: Checkpoint): Promise<void> {
  const { hardState } = context.directory;
  const { term } = checkpoint.start.last;
  if (term > hardState.current.currentTerm) {
    await hardState.update({ currentTerm: term, votedFor: undefined });
  }

  await save(context, peer, checkpoint);
  await context.log.reset(checkpoint.start);
}

async function save(context: Context, from: NodeId, checkpoint: Checkpoint): Promise<void> {
  await context.directory.checkpoints.save(checkpoint);
  context.tracer.trace("snapshot.mended", { from, lastIndex: checkpoint.start.last.index });
}

async function fetchCheckpoint(
  context: LogContext,
  peer: NodeId,
  index: LogIndex,
): Promise<Checkpoint | undefined> {
  const bytes = await fetchWhole(untilStopped(context), peer, { kind: "checkpoint", index });
  const decoded = bytes && decodeCheckpoint(bytes);
  return decoded?.kind === "valid" ? decoded.checkpoint : undefined;
}
