import type { LogIndex, NodeId } from "../../../common/brand.ts";
import { DoublingDelay } from "../../../common/doubling-delay.ts";
import { LogError } from "../../../common/errors.ts";
import type { FactsOf, TraceEventName } from "../../../common/trace.ts";
import { sleep } from "../../../common/scope.ts";
import type { WriteAheadLog } from "../../../storage/log/write-ahead-log.ts";
import { newestInLog } from "../../../storage/recovery/recover-log.ts";
import { decodeCheckpoint } from "../../../storage/snapshots/checkpoint-file.ts";
import { type CheckpointStore, isIntact } from "../../../storage/snapshots/checkpoints.ts";
import type { LogStart } from "../../../storage/types.ts";
import { BackgroundTask } from "../../background-task.ts";
import type { LogContext } from "../../context.ts";
import type { Cleaner } from "../maintenance/cleaner.ts";
import type { SnapshotStatus } from "../maintenance/maintenance-api.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { CompactedRepair, fetchWhole, untilStopped } from "./compacted-repair.ts";

/** The pause after no peer could supply the files. It doubles each time, up to the maximum. */
const RETRY_MS = 1000;
const RETRY_MS_MAX = 30_000;

/**
 * Repairs the files at the beginning of the log from other nodes' files: the checkpoint at its
 * start, and the compacted log. Neither is part of Raft's log (docs/internals/repair.md).
 */
export class FileRepair {
  readonly #context: ReplicaContext;
  readonly #compactedRepair: CompactedRepair;
  /** The cleaner is woken after a repair, so that it continues its work. */
  readonly #cleaner: Pick<Cleaner, "wake">;
  /** The facts that were traced since the repair began, so that each is traced only once. */
  readonly #traced = new Set<string>();
  readonly #task: BackgroundTask;
  readonly #delay = new DoublingDelay(RETRY_MS, RETRY_MS_MAX);
  #wasRefusedByAll = false;
  #stopped = false;

  constructor(context: ReplicaContext, cleaner: Pick<Cleaner, "wake">) {
    this.#context = context;
    this.#compactedRepair = new CompactedRepair(context);
    this.#cleaner = cleaner;
    this.#task = new BackgroundTask(context, { step: () => this.#step(), retryMs: RETRY_MS });
  }

  /** Starts a repair if anything is corrupt. */
  repairIfCorrupt(): void {
    if (this.#stopped) return;
    for (const { file, position, what } of this.#context.compacted.corruption)
      this.#traceOnce("snapshot.damaged", { file, reason: `byte ${position}: ${what}` });
    if (!this.#context.validation.marks.isAlone && this.#isNeeded()) this.#task.wake();
  }

  stop(): void {
    this.#stopped = true;
    this.#compactedRepair.stop();
    void this.#task.stop();
  }

  /** Resolves when all writes have ended. Must be called after `stop`. */
  close(): Promise<void> {
    return this.#task.idle();
  }

  transfers(): SnapshotStatus["transfers"] {
    return this.#compactedRepair.transfers();
  }

  /**
   * A message that names a file that waits for its repair. Undefined once it is known that no node
   * has the file, because the status then reports the corruption.
   */
  get awaited(): string | undefined {
    const { compacted, unrepaired, validation } = this.#context;
    if (validation.marks.isAlone || !this.#isNeeded() || unrepaired.areFilesLost) return undefined;
    const file = compacted.corruption[0]?.file ?? "the checkpoint at the start of the log";
    return `${file} is corrupt or missing, and not repaired yet`;
  }

  #isNeeded(): boolean {
    return (
      this.#context.compacted.corruption.length > 0 ||
      missingCheckpoint(this.#context.log, this.#context.directory.checkpoints) !== undefined
    );
  }

  async #step(): Promise<void> {
    if (!this.#isNeeded()) return this.#finish();
    const isRepaired = await this.#askPeers();
    if (this.#stopped) return;
    if (!isRepaired) return this.#task.pause(this.#delay.next());
    this.#cleaner.wake();
    this.#delay.reset();
    this.#task.wake();
  }

  async #finish(): Promise<void> {
    this.#noteRefusals(false);
    this.#delay.reset();
    this.#traced.clear();
    await this.#compactedRepair.end();
  }

  /** Asks the peers in turn, and returns whether anything was repaired. */
  async #askPeers(): Promise<boolean> {
    const { log, compacted, directory, members } = this.#context;
    const { checkpoints } = directory;
    let refusals = 0;
    for (const peer of members.peers) {
      try {
        const fetched =
          missingCheckpoint(log, checkpoints) !== undefined &&
          (await fetchCheckpoint(this.#context, log, checkpoints, peer));
        if (fetched) return true;
        if (compacted.corruption.length === 0) continue;
        if (await this.#compactedRepair.run(peer)) return true;
        if (this.#compactedRepair.isRefused) refusals++;
      } catch (thrown) {
        if (!(thrown instanceof LogError)) throw thrown;
        this.#traceOnce("upkeep.delayed", {
          reason: `repair from ${peer} failed: ${thrown.message}`,
        });
      }
      if (this.#stopped) return false;
    }
    this.#noteRefusals(refusals > 0 && refusals === members.peers.length);
    return false;
  }

  /**
   * Marks the files as lost if all peers refused in two rounds in a row. One round proves nothing,
   * because a peer may be about to finish the same compaction.
   */
  #noteRefusals(byAll: boolean): void {
    this.#context.unrepaired.areFilesLost = byAll && this.#wasRefusedByAll;
    this.#wasRefusedByAll = byAll;
  }

  #traceOnce<Name extends TraceEventName>(event: Name, facts: FactsOf<Name>): void {
    const { size } = this.#traced;
    if (this.#traced.add(JSON.stringify(facts)).size > size)
      this.#context.tracer.trace(event, facts);
  }
}

/**
 * How many times a starting node asks all peers for a checkpoint. The peers may be starting too.
 */
const START_ROUNDS = 10;
const START_PAUSE_MS = 1000;

/**
 * Fetches a checkpoint if the log has no intact one to start from. If no peer has one that fits,
 * the start then fails and names what is lost.
 */
export async function fetchStartCheckpoint(
  context: LogContext,
  log: WriteAheadLog,
  checkpoints: CheckpointStore,
): Promise<void> {
  const { members, scheduler, stopped } = context;
  if (log.start.last.index === 0) return;
  if ((await newestInLog(checkpoints, log)) !== undefined) return;
  const endsSegment = ({ last: { index }, chain }: LogStart) =>
    log.segmentEndingAt(index)?.state === "sealed" && log.chainAt(index) === chain;
  for (let round = 1; round <= START_ROUNDS && !stopped.aborted; round++) {
    // The log's members are unknown without the checkpoint, and its founders may all be gone.
    for (const peer of members.contacts)
      if (await fetchCheckpoint(context, log, checkpoints, peer, endsSegment)) return;
    if (round < START_ROUNDS)
      await sleep(scheduler, START_PAUSE_MS, stopped).catch(() => undefined);
  }
}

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
 * Fetches the checkpoint at the start of the log from a peer, and returns whether that succeeded. A
 * checkpoint follows from the log alone, so it is the same on all nodes.
 * @param acceptsLater whether to take a later checkpoint that the peer sends in its place
 */
async function fetchCheckpoint(
  context: LogContext,
  log: Pick<WriteAheadLog, "start">,
  checkpoints: Pick<CheckpointStore, "save">,
  peer: NodeId,
  acceptsLater: (start: LogStart) => boolean = () => false,
): Promise<boolean> {
  const { index } = log.start.last;
  const bytes = await fetchWhole(untilStopped(context), peer, { kind: "checkpoint", index });
  const decoded = bytes && decodeCheckpoint(bytes);
  if (decoded?.kind !== "valid") return false;
  const { checkpoint } = decoded;
  // The start of the log may have moved during the fetch.
  if (!isSame(checkpoint.start, log.start) && !acceptsLater(checkpoint.start)) return false;
  await checkpoints.save(checkpoint);
  context.tracer.trace("snapshot.mended", { from: peer, lastIndex: checkpoint.start.last.index });
  return true;
}

/** Whether two log starts are equal. Equal chains mean equal logs up to that point. */
function isSame(one: LogStart, other: LogStart): boolean {
  return (
    one.last.index === other.last.index &&
    one.last.term === other.last.term &&
    one.nextOffset === other.nextOffset &&
    one.chain === other.chain
  );
}
