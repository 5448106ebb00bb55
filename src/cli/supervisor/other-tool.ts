import { runningHolderOf } from "../../storage/system/lock.ts";
import { EXIT, Failure } from "../failure.ts";
import { clusterFilePath, readClusterFile } from "./cluster-file.ts";
import { readLocalCluster } from "./local-cluster.ts";
import { liveProcesses } from "./processes.ts";

/**
 * Checks that no other tool, such as honcho, runs the nodes of this Procfile. It tests whether the
 * nodes' data directories are locked. Testing their ports would not do, because a cluster in
 * another folder may use the same ports.
 * @throws Failure if another tool runs the nodes
 */
export async function requireNoOtherTool(
  procfile: string,
  exitCode: number = EXIT.cannotConnect,
): Promise<void> {
  const cluster = await readLocalCluster(procfile).catch(() => undefined);
  if (cluster === undefined) return;

  // If an earlier `balsa cluster up` was killed, its nodes may still be running. They do not count
  // as run by another tool.
  const former = readClusterFile(clusterFilePath(cluster.directory))?.nodes ?? [];
  if ((await liveProcesses(former.flatMap(({ process }) => process ?? []))).length > 0) return;

  const running: string[] = [];
  for (const { name, dataDirectory } of cluster.processes) {
    const pid = await runningHolderOf(dataDirectory);
    if (pid !== undefined) running.push(`${name} is process ${pid}`);
  }
  if (running.length === 0) return;

  throw new Failure(
    exitCode,
    exitCode === EXIT.io ? "IO" : "UNAVAILABLE",
    `another tool, such as honcho, runs the nodes here: ${running.join(", ")}`,
    "stop them there, and start them with `balsa cluster up`; add --faults to isolate nodes",
  );
}
