import { expect } from "vitest";
import { askNode } from "../../../src/client/connection/ask-node.ts";
import { LogHandle } from "../../../src/client/log.ts";
import { cipherOf, DEFAULT_LOG, type LogRef, type NamedLog } from "../../../src/common/log-id.ts";
import { partitionsOf } from "../../../src/common/partition-name.ts";
import { copyOneLog, type CopyOneOptions } from "../../../src/backups/one-log/copy-one-log.ts";
import {
  restoreOneLog,
  type RestoreOneOptions,
} from "../../../src/backups/one-log/restore-one-log.ts";
import { askAbout, type TargetCluster } from "../../../src/backups/one-log/target-cluster.ts";
import { sleep } from "../../../src/common/scope.ts";
import { topicOf } from "../../../src/common/topics.ts";
import type { ClientProcess } from "../../../src/testing/sim/calls/client-process.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import { type Backup, listBackups } from "../../../src/storage/backup/backup-folder.ts";
import type { BackupSource, BackupSources } from "../../../src/storage/backup/copy-log.ts";
import { createBackup } from "../../../src/backups/create-backup.ts";
import type { CallNetwork, UnaryName } from "../../../src/wire/call-network.ts";
import { testKey } from "../../support/encryption.ts";
import { type ClusterOptions, SmallCluster } from "../../support/small-cluster.ts";

export const FOLDER = "backup";

/** Sees each call of a command before it is sent. It may delay the call, or replace its request. */
export type Interceptor = (call: {
  readonly nodeId: string;
  readonly name: UnaryName;
  request: object;
}) => unknown;

type Intercepted<Options> = Partial<Options> & { readonly intercept?: Interceptor };

function intercepted(network: CallNetwork, intercept?: Interceptor): CallNetwork {
  const open = network.channel.bind(network);
  network.channel = (nodeId, ...binding) => {
    const channel = open(nodeId, ...binding);
    const unary = channel.unary.bind(channel);
    channel.unary = async (name, request, ...rest) => {
      const call = { nodeId, name, request };
      await intercept?.(call);
      return unary(name, call.request, ...rest);
    };
    return channel;
  };
  return network;
}

export const KEYS = [testKey(1)];

/** The commands that back up, restore and copy one log of a simulated cluster. */
export class LogOperator {
  readonly cluster: SmallCluster;
  /** The disk of the operator's machine. */
  disk = new SimDisk();
  timeoutMs = 5000;
  /** The process of the latest command. */
  command: ClientProcess | undefined;
  /** Runs between a command's roll of a log and its reading of the files. */
  afterRoll: (() => Promise<unknown>) | undefined;

  constructor(cluster: SmallCluster) {
    this.cluster = cluster;
  }

  /** Starts the process of a command. */
  async connect(intercept?: Interceptor): Promise<TargetCluster> {
    const { simulation } = this.cluster;
    const command = (this.command = this.cluster.program());
    const network = intercepted(command.openNetwork(), intercept);
    command.openNetwork = () => network;
    const client = await command.connect({ retry: { maxElapsedMs: this.timeoutMs } });
    return {
      client: LogHandle.contextOf(client),
      network,
      scheduler: command.process.scheduler,
      clusterId: simulation.clusterId ?? "",
      nodes: simulation.members.map(({ nodeId }) => ({ nodeId, clientAddress: nodeId })),
      timeoutMs: this.timeoutMs,
    };
  }

  get wallMs(): number {
    return this.cluster.simulation.wallMs(this.cluster.host("n1"));
  }

  async backUp(): Promise<Backup> {
    const cluster = await this.cluster.result(this.connect());
    const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: true } as const;
    const listed = await this.cluster.result(askAbout(cluster, DEFAULT_LOG, "ListLogs", request));
    const logs = listed.logs.map((one) => {
      const logRef = { id: one.id, name: one.name, ...cipherOf(one) };
      return { logRef, sources: () => this.#sourcesOf(cluster, logRef) };
    });

    const { clusterId } = cluster;
    const { clusterVersion } = (await this.cluster.leader()).defaultLog.status();
    const place = { fileSystem: this.disk.mount(), folder: FOLDER, wallMs: this.wallMs };
    const made = createBackup({ ...place, clusterId, clusterVersion, logs, notes: [] });
    return (await this.cluster.result(made)) as Backup;
  }

  /** Starts `balsa restore --log LOG --as NAME`. */
  async startRestore(log: string, name: string, options: Intercepted<RestoreOneOptions> = {}) {
    const fileSystem = this.disk.mount();
    const cluster = await this.connect(options.intercept);
    const { backups } = await listBackups(fileSystem, FOLDER);
    const request = { fileSystem, folder: FOLDER, backups, log, name, wallMs: this.wallMs };
    return restoreOneLog({ ...request, cluster, ...options });
  }

  restore(...args: Parameters<LogOperator["startRestore"]>) {
    return this.cluster.result(this.startRestore(...args));
  }

  async copy(log: string, name: string, options: Intercepted<CopyOneOptions> = {}) {
    const partitions = await partitionsIn(this.cluster, log);
    const cluster = await this.cluster.result(this.connect(options.intercept));
    const place = { fileSystem: new SimDisk().mount(), folder: "temporary", wallMs: this.wallMs };
    const sourcesOf = (partition: NamedLog) => this.#sourcesOf(cluster, partition);
    return this.cluster.result(
      copyOneLog({ ...place, cluster, name, partitions, sourcesOf, ...options }),
    );
  }

  async #sourcesOf(cluster: TargetCluster, logRef: LogRef): Promise<BackupSources> {
    const { firstIndex } = await askAbout(cluster, logRef, "Roll", { withoutRecords: true });
    const log = this.cluster.replicas(logRef).find((one) => one.status().raft?.role === "leader");
    const unsealed = () => log?.status().segments.find(({ state }) => state !== "sealed");
    while ((unsealed()?.firstIndex ?? 0) < firstIndex) await sleep(cluster.scheduler, 200);
    await this.afterRoll?.();

    const nodeId = log?.nodeId ?? "";
    const listed = () => askNode({ ...cluster, logId: logRef.id }, nodeId, "Segments", {});
    const source: BackupSource = {
      nodeId,
      rolledAt: firstIndex,
      logStartOffset: async () => (await listed()).logStartOffset,
      segments: async () =>
        (await listed()).segments.filter(({ state }) => state !== "compacted") as never,
      read: async (file, position) => log?.replica().fileServer.read(file, position),
    };
    return [source];
  }
}

/** Founds a cluster, which is encrypted unless there are other options. */
export async function founded(seed: number, options: ClusterOptions = { encryptionKeys: KEYS }) {
  const cluster = await new SmallCluster(seed, {}, options).startFounders();
  return { cluster, operator: new LogOperator(cluster) };
}

export async function partitionsIn(
  cluster: SmallCluster,
  name: string,
): Promise<readonly [NamedLog, ...NamedLog[]]> {
  return partitionsOf(await cluster.logs(), topicOf(name)) as [NamedLog, ...NamedLog[]];
}

/** Returns the records of each partition, once all running nodes have the same ones. */
export async function contentsOf(cluster: SmallCluster, name: string) {
  const all = [];
  for (const log of await partitionsIn(cluster, name)) {
    await cluster.counts(log);
    const [first, ...others] = cluster.replicas(log);
    const records = await cluster.recordsIn(first ?? (await cluster.leaderOf(log)));
    for (const other of others) expect(await cluster.recordsIn(other)).toEqual(records);
    all.push(records);
  }
  return all;
}

/** Returns the directories that receive files, on all disks. */
export function incomingPaths(cluster: SmallCluster): readonly string[] {
  return cluster.simulation.hosts.flatMap(({ disk, nodeId }) => {
    const paths = disk.files().flatMap((path) => /^data\/logs\/\w{32}\.\w+/.exec(path) ?? []);
    return [...new Set(paths)].map((path) => `${nodeId} ${path}`);
  });
}
