import type { NodeId } from "../../common/brand.ts";
import type { FatalError } from "../../common/errors.ts";
import type { Random } from "../../common/ports.ts";
import { type DataDirectory, openDataDirectory } from "../../storage/data-directory.ts";
import type { FileSystem } from "../../storage/disk/file-system.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { LogListener } from "../../storage/types.ts";
import { originOf, restoreState } from "../replica/maintenance/checkpoints.ts";

export interface RescuePorts {
  readonly fileSystem: FileSystem;
  readonly random: Random;
}

/** A log that is open although no node runs. */
export interface OpenedLog {
  data: DataDirectory;
  log: WriteAheadLog;
  events: LogFailure;
  /** To open it again. */
  readonly place: RescuePorts & { readonly path: string; readonly nodeId: NodeId };
}

export async function openLog(
  fileSystem: FileSystem,
  random: Random,
  path: string,
  nodeId: NodeId,
): Promise<OpenedLog> {
  const data = await openDataDirectory(fileSystem, path, { nodeId, random, forRescue: true });
  const events = new LogFailure();
  try {
    const place = { fileSystem, random, path, nodeId };
    return { data, events, log: await data.openLog(events), place };
  } catch (thrown) {
    await data.close();
    throw thrown;
  }
}

class LogFailure implements LogListener {
  failure: FatalError | undefined;

  failed(error: FatalError): void {
    this.failure ??= error;
  }

  persisted(): void {}
  corruptionFound(): void {}
  segmentRebuilt(): void {}
  segmentRolled(): void {}
  segmentSealed(): void {}
}

/** The state after the last entry, whether it was committed or not. */
export async function stateAtEnd({ data, log }: Pick<OpenedLog, "data" | "log">) {
  const origin = originOf(data.identity.current);
  const { changes, committed, state } = await restoreState(log, data.checkpoints, origin);
  for (const change of changes) state.apply(change);
  const { clusterVersion, configuration } = state;
  return { clusterVersion, configuration, committed: committed?.index ?? 0 };
}
