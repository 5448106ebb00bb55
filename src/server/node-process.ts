import { hostOf, portOf } from "../common/address.ts";
import type { FatalError } from "../common/errors.ts";
import {
  backgroundScheduler,
  systemClock,
  systemRandom,
  systemScheduler,
} from "../common/system-platform.ts";
import { MAX_OVERTAKING_JOBS } from "../features/cleaning-queue.ts";
import type { NodeConfig, ResolvedConfig } from "../node/config/config.ts";
import { readEncryptionKeys } from "../node/config/encryption-keys.ts";
import { addEmbeddedGauges, type EmbeddedState } from "../features/state-machine/embedded-state.ts";
import { NodeMetrics } from "../replica/observers/metrics/metrics.ts";
import { measuredFileSystem } from "../node/observers/measured-file-system.ts";
import { LogNode } from "../node/node.ts";
import { SystemCompactionWorkers } from "./system-compaction-workers.ts";
import { addDiskSize, addSystemMetrics } from "./system-metrics.ts";
import type { Service } from "../service/create-handlers.ts";
import { refuseForeignFolder } from "../storage/data-directory.ts";
import { type FileSystem, withOverrides } from "../storage/disk/file-system.ts";
import { bareFileSystem } from "../storage/system/file-system.ts";
import { HeldFolder } from "../storage/system/held-folder.ts";
import { lockFolder } from "../storage/system/lock.ts";
import { openRemoteStore } from "../storage/system/remote-store.ts";
import { markDataDirectory } from "../storage/system/shared-files.ts";
import type { GrpcPeerTransport } from "../transport/grpc-peer-transport.ts";
import { NO_PEERS } from "../transport/no-peers.ts";
import { type PortLimits, withKafkaPort } from "../wire/ports/port-limits.ts";
import { hideDataFromGit } from "./git-ignore.ts";
import { holdFreePort } from "./held-port.ts";
import { loopbackWarnings } from "./loopback-names.ts";
import { LostFiles } from "./lost-files.ts";
import { momentHook } from "./moment-hook.ts";
import { memoryLimitBytes } from "./memory-limit.ts";
import { NodeAccess } from "./node-access.ts";
import type { NodeLogger } from "./node-logger.ts";
import { ReadyLines } from "./ready-lines.ts";
import { type Closable, openPorts, type PortsByName } from "./open-ports.ts";
import { supervisedRoute } from "./peer-proxies.ts";
import { addProcessMetrics } from "./process-metrics.ts";
import { packageVersion } from "./package-files.ts";
import { placeOf } from "./node-place.ts";
import type { NodeDependencies } from "../node/node-dependencies.ts";

/** What the process that runs a node provides to it. */
interface ProcessOptions {
  readonly limits: PortLimits;
  readonly logger: NodeLogger;
  /** Called when the node cannot go on. */
  readonly halt: (error: FatalError) => void;
  /** The program's own state machine. Undefined if the process builds no state from the log. */
  readonly embedded?: EmbeddedState;
  /** The name in the client certificate with which that program appends. */
  readonly ownClient?: string | undefined;
  /** Set for the node of `open()`. It has no peers, and does not keep the process alive. */
  readonly shortLived?: {
    readonly hasClientPort: boolean;
    readonly lockTimeoutMs: number | undefined;
  } & Pick<NodeDependencies, "bringsSettings">;
}

/** A node of this process that serves clients. */
interface RunningNode {
  readonly node: LogNode;
  readonly service: Service["nodeService"];
  /** The configuration, with the client port that was really chosen. */
  readonly config: NodeConfig;
  /** Reaches the files of the node's data directory, even if that is moved. */
  readonly fileSystem: FileSystem;
  /** Hands over the leadership, and closes everything. */
  close(): Promise<void>;
}

/** The composition root: connects a node to the clock, files and network of the machine. */
export async function runNode(
  { config: configured, notices, settings }: ResolvedConfig,
  { embedded, shortLived, halt, limits: shares, logger, ownClient }: ProcessOptions,
): Promise<RunningNode> {
  for (const notice of notices.concat(await loopbackWarnings(configured))) logger.warn(notice);
  if (embedded !== undefined) embedded.warn = (aboutState) => logger.warn(aboutState);

  using held = await holdIfAnyPort(configured.listenClient);
  const config = held === undefined ? configured : withClientPort(configured, held.port);
  const limits = config.kafka === undefined ? shares : withKafkaPort(shares);

  const access = await NodeAccess.open(config, logger);
  access.access.ownClient = ownClient;
  const scheduler = shortLived ? backgroundScheduler : systemScheduler;
  const peers = shortLived ? undefined : await peerTransport(config, limits, access);
  const encryption = config.encryption && (await readEncryptionKeys(config.encryption));
  const version = packageVersion();
  const metrics = processMetrics(version, access);

  const { dataDirectory } = config.node;
  const folder = await holdDataDirectory(dataDirectory);
  const lostFiles = new LostFiles(folder);
  const fileSystem = withLockOf(folder, lostFiles.watch.fileSystem, config, shortLived);
  const threads = cleaningThreads(config);
  const compactionWorkers = new SystemCompactionWorkers(threads, encryption?.keys, folder.handle);

  // A program may go on after its disk has failed, and must not keep these threads and timers.
  const releaseFolder = async () => {
    await compactionWorkers.close();
    await lostFiles.close();
    await folder.close();
  };

  const giveUp = async (thrown: unknown): Promise<never> => {
    await releaseFolder();
    throw thrown;
  };

  const remote = await remoteDependencies(configured, !shortLived, fileSystem).catch(giveUp);

  const memoryBytes = await memoryLimitBytes();
  const nodeOptions = { ...config.node, namedLogFiles: limits.namedLogFiles, memoryBytes };
  const ports: PortsByName = {};
  const lines = new ReadyLines((event) => logger.trace(event));
  const node = await LogNode.start(nodeOptions, {
    clock: systemClock,
    scheduler,
    random: systemRandom,
    fileSystem: measuredFileSystem(fileSystem, systemClock, metrics),
    transport: peers ?? NO_PEERS,
    compactionWorkers,
    encryption,
    ...remote,
    metrics,
    problems: () => [...access.problems, ...lostFiles.problems],
    trace: lines.trace,
    lostFiles: () => lostFiles.watch.lost,
    halt,
    embedded,
    ...(shortLived && { isShortLived: true, bringsSettings: shortLived.bringsSettings }),
    warn: (notice) => logger.warn(notice),
    atMoment: failpointHook(ports),
  }).catch(giveUp);

  if (embedded !== undefined) {
    addEmbeddedGauges(metrics, embedded, () => node.defaultLog.recoveredReplica);
  }

  const open: Closable[] = [node];
  const close = async () => {
    await node.resign();
    await closeInReverse(open).finally(releaseFolder);
  };

  try {
    await folder.reach(dataDirectory, labelDirectory);
    await addDiskSize(metrics, dataDirectory);
    lostFiles.start(logger);
    held?.release();

    const hasClientPort = shortLived?.hasClientPort ?? true;
    const parts = { node, peers, access, limits, memoryBytes, scheduler, metrics, logger, version };
    const service = await openPorts({ ...parts, config, settings, hasClientPort }, ports, open);
    lines.portsListen();
    return { node, service, config, fileSystem, close };
  } catch (thrown) {
    lines.startFailed();
    await close();
    throw thrown;
  }
}

async function closeInReverse(parts: readonly Closable[]): Promise<void> {
  for (const part of parts.toReversed()) await part.close();
}

/** The store may be a folder inside the data directory, and then it moves with that. */
async function remoteDependencies(
  { node, remoteStorage }: NodeConfig,
  ownsProcess: boolean,
  fileSystem: FileSystem,
) {
  if (!remoteStorage) return {};
  const remoteStore = await openRemoteStore(remoteStorage, ownsProcess, fileSystem);
  return { remoteStore, place: await placeOf(node) };
}

/** Call it once the node has accepted the directory, because a refused one stays unchanged. */
async function labelDirectory(path: string): Promise<void> {
  await hideDataFromGit(path);
  await markDataDirectory(path);
}

async function holdDataDirectory(path: string): Promise<HeldFolder> {
  await bareFileSystem.makeDirectory(path);
  await refuseForeignFolder(bareFileSystem, path);
  return HeldFolder.open(path);
}

/** Lets the node of `open()` wait for its directory, and start in the copy of an open one. */
function withLockOf(
  folder: HeldFolder,
  fileSystem: FileSystem,
  { remoteStorage }: NodeConfig,
  shortLived: ProcessOptions["shortLived"],
): FileSystem {
  if (shortLived === undefined) return fileSystem;

  // A copy would share the remote store with its original.
  const options = { timeoutMs: shortLived.lockTimeoutMs, isAlone: !remoteStorage };
  return withOverrides(fileSystem, {
    lock: (path) =>
      path === folder.handle.path ? lockFolder(folder, options) : fileSystem.lock(path),
  });
}

async function peerTransport(
  config: NodeConfig,
  limits: PortLimits,
  access: NodeAccess,
): Promise<GrpcPeerTransport> {
  const grpc = await import("../transport/grpc-peer-transport.ts");
  return new grpc.GrpcPeerTransport({
    nodeId: config.node.nodeId,
    listen: config.listenPeer,
    limits: limits.peer,
    tls: access.tls,
    warn: (message) => access.warn(message),
    route: await supervisedRoute(config.node.nodeId),
    clock: systemClock,
    scheduler: systemScheduler,
    random: systemRandom,
  });
}

/**
 * Returns the failpoint hook, if a test has preloaded one. The hook also gets a function that
 * closes all client connections on `ports`.
 */
function failpointHook(ports: Readonly<PortsByName>): NodeDependencies["atMoment"] {
  const hook = momentHook();
  const disconnect = (): void => {
    for (const [name, { connections }] of Object.entries(ports)) {
      if (name !== "peer") connections.closeAll();
    }
  };
  return hook && ((moment) => hook(moment, disconnect));
}

function processMetrics(version: string, access: NodeAccess): NodeMetrics {
  const metrics = new NodeMetrics();
  addSystemMetrics(metrics, version);
  addProcessMetrics(metrics);
  access.addMetrics(metrics);
  return metrics;
}

/** Holds a free port if the address has port 0. */
async function holdIfAnyPort(address: string) {
  return portOf(address) === 0 ? holdFreePort(hostOf(address)) : undefined;
}

/** Replaces client port 0 by a free port: the node reports its address to others. */
function withClientPort(config: NodeConfig, port: number): NodeConfig {
  const host = hostOf(config.listenClient);
  const listenClient = `${host.includes(":") ? `[${host}]` : host}:${port}`;
  const { nodeId } = config.node;
  const clientAddresses = new Map(config.node.clientAddresses);
  if (portOf(clientAddresses.get(nodeId) ?? ":0") === 0) clientAddresses.set(nodeId, listenClient);
  return { ...config, listenClient, node: { ...config.node, clientAddresses } };
}

/** A purge that overtakes other work must not wait for that work's thread. */
function cleaningThreads({ node }: ResolvedConfig["config"]): number {
  return (node.cleanerThreads ?? 1) + MAX_OVERTAKING_JOBS;
}
