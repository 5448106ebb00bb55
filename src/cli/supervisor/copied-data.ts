import { rm } from "node:fs/promises";
import { join } from "node:path";
import { LOCK_FILE } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/node-file-system.ts";
import { hasCopiedLock } from "../../storage/node-lock.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import { stateIn } from "../directories/directory-state.ts";
import { EXIT, Failure } from "../failure.ts";
import type { LocalCluster } from "./local-cluster.ts";

/**
 * Lets the nodes start on data that was copied from a running cluster.
 * @throws Failure if they may join the original. Once the members have changed, the addresses in
 *   the log count, and not those in the config files.
 */
export async function adoptCopiedData({ processes }: LocalCluster): Promise<void> {
  const copies: string[] = [];
  for (const { dataDirectory } of processes) {
    if (!(await hasCopiedLock(dataDirectory))) continue;
    const state = await stateIn(dataDirectory, new Journals(nodeFileSystem)).catch(() => undefined);
    if (state === undefined || state.configuration !== undefined)
      throw new Failure(
        EXIT.io,
        "IO",
        `${dataDirectory} is a copy from a running cluster, and its node may join that cluster`,
        "`balsa cluster up --fresh` deletes the copied data; to keep the records, restore a backup",
      );
    copies.push(dataDirectory);
  }
  for (const directory of copies) await rm(join(directory, LOCK_FILE));
}
