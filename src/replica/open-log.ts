import type { LogIndex } from "../common/brand.ts";
import { CompactedLog } from "../storage/compaction/index.ts";
import { join, LOG_DIRECTORY, SNAPSHOT_DIRECTORY } from "../storage/disk/layout.ts";
import type { LogDirectory } from "../storage/log-directory.ts";
import type { WriteAheadLog } from "../storage/log/write-ahead-log.ts";
import { ReadCounter, type StartReads } from "../storage/recovery/read-counter.ts";
import type { LogListener } from "../storage/types.ts";
import { originOf, type RestoredState, restoreState } from "./checkpoints/checkpoints.ts";
import type { LogContext } from "./log-context.ts";
import type { PeerValidation } from "./peers/peer-validation.ts";
import { fetchStartCheckpoint } from "./repair/checkpoint-repair.ts";

export interface RecoveredLog {
  readonly log: WriteAheadLog;
  readonly compacted: CompactedLog;
  readonly restored: RestoredState;
  readonly notes: readonly string[];
  readonly reads: StartReads;
}

/**
 * Recovers the log, then the compacted log, then the state from the newest intact checkpoint.
 * @throws FatalError("corruption") naming the place
 */
export async function recoverReplica(
  context: LogContext,
  directory: LogDirectory,
  validation: PeerValidation,
  listener: LogListener,
  corruptFileFound: () => void,
): Promise<RecoveredLog> {
  const { options, fileSystem } = context;
  const { isAlone } = validation.marks;
  const counter = new ReadCounter();
  const log = await directory.openLog(listener, counter);
  const notes: string[] = [];
  const { checkpoints, identity } = directory;

  const offsetAfter = (index: LogIndex) =>
    index <= log.start.last.index ? log.start.nextOffset : log.offsetAfter(index);
  const compacted = await CompactedLog.open({
    fileSystem,
    directory: join(options.dataDirectory, SNAPSHOT_DIRECTORY),
    logDirectory: join(options.dataDirectory, LOG_DIRECTORY),
    hardState: directory.hardState,
    bytesPerSecond: options.cleanerBytesPerSecond ?? 0,
    budgets: context.budgets.storage,
    workers: context.compactionWorkers,
    notes,
    // Only another node can repair the compacted log.
    peerRepair: isAlone ? undefined : { offsetAfter },
    // Corruption is reported even without peers, because peers may be added while the node runs.
    corruptionFound: corruptFileFound,
  });

  if (!isAlone) {
    await fetchStartCheckpoint({ ...context, directory, log }, (ends) => validation.describe(ends));
  }
  const restored = await restoreState(log, checkpoints, originOf(identity.current));
  const reads = counter.stop(log.segments());
  return { log, compacted, restored, reads, notes: [...directory.notes, ...notes] };
}
