import type { Readable } from "node:stream";
import { DEFAULT_LOG, DEFAULT_LOG_NAME, type LogId, type NamedLog } from "../../common/log-id.ts";
import {
  exactName,
  isSamePartition,
  partitionName,
  partitionOf,
} from "../../common/partition-name.ts";
import type { Overview } from "../../common/scene/overview.ts";
import type { GroupsPicture, LogSummary } from "../../common/scene/scene.ts";
import { systemClock } from "../../common/system-platform.ts";
import type { LiveNode } from "../../view/live-cluster.ts";
import type { ViewSource } from "../../view/server.ts";
import { groupsIn } from "../../wire/answers/scene-calls.ts";
import { callNode } from "../connection/call-node.ts";
import { leaderOf } from "../connection/cluster-client.ts";
import type { ClusterConnection } from "../connection/cluster-connection.ts";
import { askLog } from "../connection/cluster-logs.ts";
import { observe, type ClusterObservation, stoppingCorruptions } from "../health/observed.ts";
import { connectPage, LiveSource, type LocalProcesses } from "./live-page.ts";
import { askLogsOnNodes, type LogOnNodes } from "../connection/log-statuses.ts";
import { type AskGroups, LiveGroups, type LocatedLog } from "./live-groups.ts";
import { LiveQueues } from "./live-queues.ts";
import { LiveSnapshots } from "./live-snapshots.ts";
import { OverviewRounds } from "./overview-rounds.ts";
import { requestErrorOf } from "./request-error.ts";
import { ViewerRights } from "./viewer-rights.ts";

/** A node that is paused must not hold up the list. */
const ASK_TIMEOUT_MS = 1000;
/** The overview waits longer, because a timeout becomes a finding. */
const CHECK_TIMEOUT_MS = 3000;
/** An open page lists the logs more often than this, so their leaders are known. */
const LOCATED_FOR_MS = 3000;

/** The running nodes as the source of a page that can show any of their logs. */
export class LiveLogs implements ViewSource {
  readonly queues: LiveQueues;
  readonly snapshots: LiveSnapshots;
  readonly #connection: ClusterConnection;
  readonly #findNodes: () => Promise<readonly LiveNode[]>;
  readonly #processes: LocalProcesses | undefined;
  readonly #rights: ViewerRights;
  readonly #default: LiveSource;
  /** The named logs that a page has asked for. */
  readonly #named = new Map<LogId, LiveSource>();
  /** The named logs, as the nodes last listed them. */
  #listed: readonly NamedLog[] = [];
  /** Where the logs were when the nodes last listed them. */
  #located = { atMs: -Infinity, logs: [] as readonly LocatedLog[] };
  readonly #groups = new LiveGroups(systemClock);
  readonly #rounds = new OverviewRounds(() => this.#observe(), systemClock);
  /** Where the last round has found the nodes. A new search would wait for a paused node. */
  #endpoints: string | undefined;

  constructor(
    connection: ClusterConnection,
    findNodes: () => Promise<readonly LiveNode[]>,
    processes?: LocalProcesses,
    managesQueues = processes !== undefined,
  ) {
    this.#connection = connection;
    this.#findNodes = findNodes;
    this.#processes = processes;
    this.#rights = new ViewerRights(connection);
    this.#default = this.#sourceOf(undefined);
    const connect = async () => connectPage(connection, await findNodes(), processes);
    this.queues = new LiveQueues(connect, managesQueues);
    this.snapshots = new LiveSnapshots(connect, processes !== undefined);
  }

  scene(): Promise<Readable> {
    return this.#default.scene();
  }

  async logs(): Promise<readonly LogSummary[]> {
    const found = await this.#findNodes();
    const endpoints = found.map(({ address }) => address);
    const nodes = await this.#connection.askStatus(endpoints, ASK_TIMEOUT_MS);
    const { failure, logs } = await askLogsOnNodes(this.#connection, nodes, ASK_TIMEOUT_MS);
    // A node that is behind may still list a deleted log of the same name. The newer log comes
    // later and wins.
    const byName = new Map(logs.map((log) => [exactName(log.name), log]));
    this.#listed = [...byName.values()];
    if (failure === undefined && leaderOf(nodes) !== undefined) await this.#closeDeleted();

    const all = [{ ...DEFAULT_LOG, nodes }, ...byName.values()];
    this.#located = { atMs: systemClock.nowMs(), logs: all.map((log) => locate(log, found)) };

    const address = nodes.find(({ role }) => role !== "down")?.clientAddress;
    const offered = address === undefined ? all : await this.#rights.fromFirstSeen(all, address);
    return offered.map((log) => ({
      name: log.name,
      leader: leaderOf(log.nodes)?.nodeId,
      corruption: corruptionOf(log.nodes),
    }));
  }

  async overview(): Promise<Overview> {
    try {
      return await this.#rounds.latest();
    } catch (thrown) {
      throw requestErrorOf(thrown);
    }
  }

  async #observe(): Promise<ClusterObservation> {
    const endpoints =
      this.#endpoints ?? (await this.#findNodes()).map(({ address }) => address).join(",");
    this.#endpoints = undefined;
    const connection = this.#connection.another();
    const cluster = await observe({ connection, endpoints, timeout: CHECK_TIMEOUT_MS });
    this.#endpoints = endpoints;
    return cluster;
  }

  async ofLog(name: string): Promise<ViewSource> {
    if (name === DEFAULT_LOG_NAME) return this.#default;
    // While the nodes are down, they list no logs. The page must still show and start them.
    const isMeant = (log: { readonly name: string }) => isSamePartition(log.name, name);
    const listed = this.#listed.find(isMeant);
    const shown = [...this.#named.values()].findLast(isMeant);
    if (listed === undefined && shown !== undefined) return shown;

    const log = listed ?? (await this.#lookUp(name));
    return this.#named.getOrInsertComputed(log.id, () => this.#sourceOf(this.#withNewestName(log)));
  }

  /** An extension renames partition 0 while a page shows it. */
  #withNewestName({ id, name }: NamedLog): NamedLog {
    const newest = () => this.#listed.find((log) => log.id === id)?.name ?? name;
    return {
      id,
      get name() {
        return newest();
      },
    };
  }

  #sourceOf(log: NamedLog | undefined): LiveSource {
    const askGroups = (name: string) => this.#askGroups(name);
    return new LiveSource(this.#connection, this.#findNodes, askGroups, this.#processes, log);
  }

  async #askGroups(name: string): Promise<GroupsPicture> {
    if (systemClock.nowMs() - this.#located.atMs > LOCATED_FOR_MS) await this.logs();

    const connection = this.#connection.another();
    const ask: AskGroups = async (id, address) => {
      const access = await connection.access(id === DEFAULT_LOG.id ? undefined : id);
      return groupsIn(await callNode(address, "Names", { local: true }, CHECK_TIMEOUT_MS, access));
    };
    return connection.sharing(() => this.#groups.of(name, this.#located.logs, ask));
  }

  async close(): Promise<void> {
    await Promise.all(
      [this.queues, this.#default, ...this.#named.values()].map((source) => source.close()),
    );
  }

  /** After a 404 the page drops its picture, so only a majority may deny a log. */
  async #lookUp(name: string): Promise<NamedLog> {
    try {
      const endpoints = (await this.#findNodes()).map(({ address }) => address).join(",");
      const { id, partitions = 1 } = await askLog(
        { connection: this.#connection, endpoints, timeout: ASK_TIMEOUT_MS },
        name,
      );
      const { partition, topic } = partitionOf(name);
      return { id, name: partitionName(topic, partition, partitions) };
    } catch (thrown) {
      throw requestErrorOf(thrown);
    }
  }

  async #closeDeleted(): Promise<void> {
    const ids = new Set(this.#listed.map(({ id }) => id));
    for (const [id, source] of this.#named) {
      if (ids.has(id)) continue;
      this.#named.delete(id);
      await source.close();
    }
  }
}

function locate({ id, name, nodes }: LogOnNodes, found: readonly LiveNode[]): LocatedLog {
  const leader = leaderOf(nodes);
  const node = leader ?? nodes.find(({ role }) => role !== "down" && role !== "waiting");
  const address = found.find(({ nodeId }) => nodeId === node?.nodeId)?.address;
  return { id, name, address: address ?? node?.clientAddress, hasLeader: leader !== undefined };
}

function corruptionOf(nodes: ClusterObservation["nodes"]): LogSummary["corruption"] {
  if (stoppingCorruptions(nodes).length > 0) return "stopsLog";
  return nodes.some(({ corruption }) => corruption) ? "unrepaired" : undefined;
}
