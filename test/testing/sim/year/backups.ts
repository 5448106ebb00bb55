// The commands for backups. Only their flags and their choice of a node are left out.
import { FatalError, LogError } from "../../../../src/common/errors.ts";
import type { LogRef } from "../../../../src/common/log-id.ts";
import { Scope } from "../../../../src/common/scope.ts";
import { pruneBackups } from "../../../../src/backups/restore/prune-backups.ts";
import { faultsOf } from "../../../../src/backups/restore/verify-backup.ts";
import { listBackups } from "../../../../src/storage/backup/backup-folder.ts";
import type { BackupSource, BackupSources } from "../../../../src/storage/backup/copy-log.ts";
import { createBackup } from "../../../../src/backups/create-backup.ts";
import type { FileSystem } from "../../../../src/storage/disk/file-system.ts";
import type { SegmentStatus } from "../../../../src/storage/types.ts";
import { allSegments } from "../../../../src/wire/answers/segment-pages.ts";
import type { RequestOf } from "../../../../src/wire/call-network.ts";
import { anyFile, corruptByte, mountForCommand } from "./faults.ts";
import { demand } from "./model.ts";
import type { Site } from "./site.ts";

export const FOLDER = "backups";
/** In some backups, half of the calls of one of these kinds fail. */
const CALL_KINDS = ["Segments", "segment", "checkpoint", "manifest", "compacted"];

/** Returns an error with which a command may end, and throws any other. */
export function refusal(thrown: unknown): Error {
  if (thrown instanceof LogError) return thrown;
  if (thrown instanceof FatalError && ["config", "corruption", "io"].includes(thrown.kind)) {
    return thrown;
  }
  throw thrown;
}

export async function backUp(site: Site): Promise<void> {
  const { client, cluster, store } = site;
  const failing = site.hasFaults && site.chance(0.6) ? site.oneOf(CALL_KINDS) : undefined;
  const listed = await site.retry("list the logs", () => client.logs.list());
  const { members } = await site.retry("ask for the status", () => client.admin.status());
  const logs = listed.map(({ id, name }) => {
    const logRef = { id: id ?? "", name };
    return { logRef, sources: () => sourcesOf(site, logRef, failing) };
  });
  const { fileSystem, hasFailed } = mountForCommand(site, cluster.backupDisk);
  const made = await createBackup({
    fileSystem,
    folder: FOLDER,
    clusterId: client.clusterId ?? "",
    clusterVersion: Math.max(...members.map(({ clusterVersion }) => clusterVersion)),
    logs,
    wallMs: site.wallMs,
    notes: [],
  }).catch(refusal);
  cluster.copiedMs = site.time.nowMs;
  if (made === undefined) {
    return demand(
      site.logs.every(({ records }) => records.length === 0),
      "a backup finds nothing to copy",
    );
  }
  const why = made instanceof Error ? made.message : made.missing?.[0]?.why;
  site.note(
    why === undefined ? "backup" : "backup failed",
    why ?? (made instanceof Error ? "" : made.id),
  );
  const hasCause =
    failing !== undefined ||
    store.faultRate > 0 ||
    cluster.faulty !== undefined ||
    cluster.backupDisk.corrupt ||
    hasFailed();
  demand(why === undefined || hasCause, `a backup fails without a fault: ${why}`);
  if (made instanceof Error) return;
  cluster.backups.set(made.id, { ...site.moment(), isComplete: why === undefined });
  if (site.hasFaults && site.chance(0.12)) {
    corruptByte(
      site,
      cluster.backupDisk,
      anyFile(site, cluster.backupDisk),
      "corrupt byte in a backup",
    );
  }
}

async function sourcesOf(
  site: Site,
  logRef: LogRef,
  failing: string | undefined,
): Promise<BackupSources> {
  const { firstIndex } = await site.retry("roll", () =>
    site.handle(logRef).admin.roll({ withoutRecords: true }),
  );
  const { faulty } = site.cluster;
  const hosts = site
    .shuffled(site.simulation.running)
    .sort((a, b) => Number(b === faulty) - Number(a === faulty));
  for (const host of hosts) {
    const unsealed = () =>
      host.node
        ?.find(logRef.id)
        ?.status()
        .segments.find(({ state }) => state !== "sealed");
    if (!(await site.within(2000, () => (unsealed()?.firstIndex ?? 0) >= firstIndex))) continue;
    const filesOf = ({ nodeId }: typeof host) => ({
      ...nodeFiles(site, nodeId, logRef, failing),
      rolledAt: firstIndex,
    });
    return [filesOf(host), ...hosts.filter((other) => other !== host).map(filesOf)];
  }
  throw new LogError("TIMEOUT", `no node has sealed ${logRef.name}`);
}

function nodeFiles(
  site: Site,
  nodeId: string,
  { id }: LogRef,
  failing: string | undefined,
): BackupSource {
  const { program } = site.connection;
  const network = program.openNetwork();
  async function call<Name extends "Segments" | "ReadFile">(name: Name, request: RequestOf<Name>) {
    if (failing === ("kind" in request ? request.kind : name) && site.chance(0.5)) {
      site.note("failed call of a backup", `${nodeId} ${name} ${JSON.stringify(request)}`);
      throw new LogError("TIMEOUT", `${nodeId} has not answered`);
    }
    using scope = new Scope().limit(program.process.scheduler, 10_000);
    return await network.channel(nodeId, undefined, id).unary(name, request, scope.signal);
  }
  return {
    nodeId,
    logStartOffset: async () => (await call("Segments", { maxSegments: 1 })).logStartOffset,
    async segments() {
      const { segments } = await allSegments((page) => call("Segments", page));
      return segments.filter(({ state }) => state !== "compacted") as unknown as SegmentStatus[];
    },
    async read(file, position) {
      const { content, totalBytes } = await call("ReadFile", {
        index: 0,
        sha256: "",
        ...file,
        position,
      });
      return totalBytes === undefined ? undefined : { totalBytes, bytes: content };
    },
  };
}

async function passingIn(fileSystem: FileSystem): Promise<readonly string[]> {
  const passing: string[] = [];
  for (const backup of (await listBackups(fileSystem, FOLDER)).backups) {
    if ((await faultsOf({ fileSystem, folder: FOLDER }, backup)).length === 0) {
      passing.push(backup.id);
    }
  }
  return passing;
}

/** Returns the ids of the backups that pass `verify` if no read fails. */
export function verifiedBackups({ cluster }: Site): Promise<readonly string[]> {
  return passingIn(cluster.backupDisk.fork().mount());
}

export async function verify(site: Site): Promise<void> {
  const { backupDisk, backups } = site.cluster;
  if (backups.size === 0) return;
  const { fileSystem, hasFailed } = mountForCommand(site, backupDisk);
  const passing = await passingIn(fileSystem).catch(refusal);
  for (const [id, { isComplete }] of backups) {
    const passes = !(passing instanceof Error) && passing.includes(id);
    site.note(passes ? "verify passed" : "verify failed", id);
    if (passes) demand(isComplete, `the incomplete backup ${id} passes verify`);
    else {
      demand(
        !isComplete || backupDisk.corrupt || hasFailed(),
        `the backup ${id} succeeded, and fails verify`,
      );
    }
  }
}

export async function prune(site: Site): Promise<void> {
  const { backupDisk, backups } = site.cluster;
  if (backups.size < 2) return;
  const before = await verifiedBackups(site);
  const keep = site.between(1, 2);
  const { fileSystem, hasFailed } = mountForCommand(site, backupDisk);
  const pruned = await pruneBackups(fileSystem, FOLDER, (all) => all.slice(-keep)).catch(refusal);
  if (pruned instanceof Error) {
    demand(backupDisk.corrupt || hasFailed(), `prune fails without a fault: ${pruned.message}`);
  } else {
    for (const { id } of pruned.backups) {
      backups.delete(id);
      site.note("backup pruned", id);
    }
  }
  const after = await verifiedBackups(site);
  demand(before.length === 0 || after.length > 0, "prune has deleted the last complete backup");
  for (const id of before) {
    demand(!backups.has(id) || after.includes(id), `prune has corrupted the backup ${id}`);
  }
}
