import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { partitionHandle } from "../../client/topics/partition-handle.ts";
import type { Client, Producer } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME, type NamedLog } from "../../common/log-id.ts";
import {
  type AppendRecord,
  CONFIRMED,
  type GroupsPicture,
  type Query,
  type StructurePicture,
  type Subject,
} from "../../common/scene/scene.ts";
import { callNode } from "../connection/call-node.ts";
import type { ClusterConnection, IdentityArguments } from "../connection/cluster-connection.ts";
import { packagePath } from "../../server/package-files.ts";
import { namedLogPath } from "../../storage/disk/layout.ts";
import type { Channel } from "../../wire/call-network.ts";
import { askTable, changeSize, findRecord } from "../../wire/answers/scene-calls.ts";
import type { LiveCluster, LiveNode } from "../../view/live-cluster.ts";

import {
  type Action,
  RequestError,
  type ScenePart,
  SceneStream,
  type ViewSource,
} from "../../view/server.ts";
import { withoutIgnored } from "../../storage/disk/ignored-files.ts";
import { leaderErrorOf, nodeErrorOf } from "./request-error.ts";

const PAGE_FOLDER = packagePath("dist/page/");

/** The files of the page. @throws Error when `npm run build` did not make them */
export function readPageFiles(): ReadonlyMap<string, Uint8Array> {
  return new Map(
    withoutIgnored(readdirSync(PAGE_FOLDER)).map((name) => [
      name,
      readFileSync(join(PAGE_FOLDER, name)),
    ]),
  );
}

/** The page of a cluster has the first of these ports that is free. */
export const PAGE_PORTS: readonly number[] = Array.from({ length: 20 }, (_, at) => 7400 + at);

/**
 * A scene begins this long before the page is opened, as far as the nodes remember their events.
 */
export const BEFORE_MS = 600_000;

/** The page appends this many records at once, which is enough to see them travel. */
const APPENDS_AT_ONCE = 3;
const APPEND_TIMEOUT_MS = 10_000;
const FETCH_TIMEOUT_MS = 5000;
/** A search reports its progress this often. */
const SEARCH_STEP_MS = 500;

/** The processes of a cluster on this machine, and what can be done to them. */
export interface LocalProcesses {
  readonly verbs: readonly string[];
  /**
   * Performs an action on a node. Only `reconnect` may omit the node, and it then applies to all
   * nodes.
   */
  run(verb: string, nodeId: string | undefined): Promise<void>;
  dataDirectoryOf(nodeId: string): string | undefined;
  /**
   * The credentials with which the web page's requests are sent to the nodes. By default they are
   * those of the `balsa` command that serves the page.
   */
  readonly client?: IdentityArguments | undefined;
}

/**
 * The page's source for one log of running nodes. It asks the nodes nothing until a page is open.
 */
export class LiveSource implements ViewSource {
  readonly #connection: ClusterConnection;
  readonly #findNodes: () => Promise<readonly LiveNode[]>;
  readonly #askGroups: (log: string) => Promise<GroupsPicture>;
  /** Undefined if the page can only watch. */
  readonly #processes: LocalProcesses | undefined;
  /** Undefined for the default log. */
  readonly #log: NamedLog | undefined;
  #opened: Promise<OpenedScene> | undefined;
  #client: Promise<PageClient> | undefined;
  #leader = "";
  #appends = 0;

  constructor(
    connection: ClusterConnection,
    findNodes: () => Promise<readonly LiveNode[]>,
    askGroups: (log: string) => Promise<GroupsPicture>,
    processes?: LocalProcesses,
    log?: NamedLog,
  ) {
    this.#log = log;
    this.#connection = connection;
    this.#findNodes = findNodes;
    this.#askGroups = askGroups;
    this.#processes = processes;
  }

  get name(): string {
    return this.#log?.name ?? DEFAULT_LOG_NAME;
  }

  async scene(): Promise<Readable> {
    return (await this.#stream()).read();
  }

  async sceneAfter(cursor: string): Promise<ScenePart> {
    const part = (await this.#stream()).after(cursor);
    // The scene would show nodes that do not answer.
    const { refusal } = (await this.#watched()).cluster;
    if (refusal === undefined) return part;
    throw new RequestError(403, `you may not see the log ${this.name}: ${refusal.message}`);
  }

  async #stream(): Promise<SceneStream> {
    this.#opened ??= this.#open();
    try {
      return (await this.#opened).stream;
    } catch (thrown) {
      this.#opened = undefined;
      throw thrown;
    }
  }

  async act({ verb, node, value = "" }: Action): Promise<void> {
    if (verb === "find") return this.#find(node ?? "", value);
    const { verbs = [] } = this.#processes ?? {};
    if (verb === "append" && verbs.length > 0) return this.#append();
    if (!verbs.includes(verb)) {
      throw new RequestError(
        403,
        `"${verb}" is not possible here: ${verbs.join(", ") || "only look"}`,
      );
    }
    if (verb === "set") return this.#set(value);
    if (node === undefined && verb !== "reconnect") {
      throw new RequestError(400, `${verb} needs the name of a node`);
    }
    await this.#processes?.run(verb, node);
  }

  async inspect(subject: Subject): Promise<readonly StructurePicture[]> {
    const { node, file } = subject;
    const root = this.#processes?.dataDirectoryOf(node);
    const directory = root && this.#log ? namedLogPath(root, this.#log.id) : root;
    if (directory === undefined && "index" in subject) return this.#fetchEntry(node, subject.index);
    if (directory === undefined) {
      throw new RequestError(404, `the files of ${node} are not on this machine`);
    }
    if (!/^[\w-]+\.(log|compacted)$/.test(file)) {
      throw new RequestError(400, `"${file}" is not a segment`);
    }

    const { inspectSubject } = await import("../../storage/hexdump/structures.ts");
    const { nodeFileSystem } = await import("../../storage/system/file-system.ts");
    try {
      return await inspectSubject(nodeFileSystem, directory, subject);
    } catch (thrown) {
      // The segment may have been deleted meanwhile.
      throw new RequestError(404, (thrown as Error).message);
    }
  }

  async table(query: Query): Promise<object> {
    if (query.table === "groups") return this.#askGroups(this.name);

    const channel = await this.#channelTo(query.node);
    const stepTimeout = () => AbortSignal.timeout(SEARCH_STEP_MS);
    try {
      return await askTable(channel, query, AbortSignal.timeout(FETCH_TIMEOUT_MS), stepTimeout);
    } catch (thrown) {
      throw nodeErrorOf(thrown, query.node);
    }
  }

  async #find(node: string, target: string): Promise<void> {
    const channel = await this.#channelTo(node);
    const signal = AbortSignal.timeout(FETCH_TIMEOUT_MS);
    const found = await findRecord(channel, target, signal, (thrown) => nodeErrorOf(thrown, node));
    const { stream, originMs } = await this.#watched();
    stream.add({ kind: "lookup", timeMs: Date.now() - originMs, node, ...found });
  }

  async #set(value: string): Promise<void> {
    const change = value.replace(CONFIRMED, "");
    const { leader } = (await this.#watched()).cluster;
    if (leader === undefined) throw new RequestError(409, "no node leads: try again when one does");
    const channel = await this.#channelTo(leader);
    try {
      await changeSize(channel, change, change !== value, AbortSignal.timeout(FETCH_TIMEOUT_MS));
    } catch (thrown) {
      throw leaderErrorOf(thrown, this.name);
    }
  }

  async #watched(): Promise<OpenedScene> {
    if (this.#opened === undefined) throw new RequestError(409, "the web UI has no scene yet");
    return this.#opened;
  }

  async #channelTo(node: string): Promise<Channel> {
    const channel = (await this.#watched()).cluster.channelTo(node);
    if (channel === undefined) throw new RequestError(404, `there is no node "${node}"`);
    return channel;
  }

  /**
   * Fetches an entry from a node on another machine, which serves only committed frames and no
   * index.
   */
  async #fetchEntry(node: string, index: number): Promise<readonly StructurePicture[]> {
    const channel = await this.#channelTo(node);
    const { pictureOfFrame } = await import("../../storage/hexdump/structures.ts");
    try {
      const found = await channel.unary("Entry", { index }, AbortSignal.timeout(FETCH_TIMEOUT_MS));
      return [pictureOfFrame(found.file, found.position, index, found.frame)];
    } catch (thrown) {
      throw new RequestError(404, nodeErrorOf(thrown, node).message);
    }
  }

  async close(): Promise<void> {
    const opened = await this.#opened?.catch(() => undefined);
    opened?.cluster.close();
    opened?.stream.end();
    await (await this.#client)?.client.close();
  }

  async #open(): Promise<OpenedScene> {
    const { LiveCluster } = await import("../../view/live-cluster.ts");
    const nodes = await this.#findNodes();
    const access = await this.#connection.access(this.#log?.id);
    // The origin is a whole minute, so that the marks on the time axis are round numbers.
    const originMs = Math.floor((Date.now() - BEFORE_MS) / 60_000) * 60_000;
    // Finding a record changes nothing, so every page may do it.
    const verbs = [...(this.#processes?.verbs ?? []), "find"];
    const stream: SceneStream = new SceneStream(
      { balsaScene: 1, originMs, verbs, isLive: true, title: "running nodes" },
      { start: () => cluster.start(), stop: () => cluster.stop() },
    );
    const find = () => this.#findNodes();
    const cluster = new LiveCluster(nodes, originMs, (record) => stream.add(record), find, access);
    return { stream, cluster, originMs, nodes };
  }

  /** Appends some records. Their outcomes become part of the scene, as with simulated clients. */
  async #append(): Promise<void> {
    const opened = await this.#watched();
    this.#client ??= this.#connect(opened.nodes).catch((thrown: unknown) => {
      this.#client = undefined;
      throw leaderErrorOf(thrown, this.name);
    });
    const { producer } = await this.#client;
    for (let i = 0; i < APPENDS_AT_ONCE; i++) void this.#appendOne(producer, opened);
  }

  async #connect(nodes: readonly LiveNode[]): Promise<PageClient> {
    const client = await connectPage(this.#connection, nodes, this.#processes);
    const log = partitionHandle(client, this.name, this.#log?.id);
    log.on("leader", ({ id }) => (this.#leader = id));
    // Each record gets its own entry, so that the user sees them arrive one by one.
    return { client, producer: log.producer({ batchRecords: 1 }) };
  }

  async #appendOne(producer: Producer, { stream, originMs }: OpenedScene): Promise<void> {
    const number = ++this.#appends;
    const nowMs = () => Date.now() - originMs;
    const sentMs = nowMs();
    const tell = (result: Pick<AppendRecord, "outcome" | "index" | "offset" | "code">) => {
      const to = this.#leader;
      stream.add({
        kind: "append",
        timeMs: nowMs(),
        sentMs,
        number,
        to,
        isClicked: true,
        ...result,
      });
    };
    try {
      const record = { value: `from the page: ${number}` };
      const { offset, index } = await producer.append(record, { timeoutMs: APPEND_TIMEOUT_MS });
      tell({ outcome: "acknowledged", offset, index });
    } catch (thrown) {
      const { outcome, code } = LogError.from(thrown);
      tell({ outcome, code });
    }
  }
}

/**
 * Connects the client that carries out the requests of the web page. It uses the credentials of the
 * local cluster if `processes` has any, and otherwise those of the command.
 */
export async function connectPage(
  connection: ClusterConnection,
  nodes: readonly LiveNode[],
  processes: LocalProcesses | undefined,
): Promise<Client> {
  const { connect } = await import("../../client/index.ts");
  const endpoints = nodes.map(({ address }) => address);
  const identity = connection.identity(processes?.client);
  return connect({ endpoints, ...identity }, { timeoutMs: APPEND_TIMEOUT_MS });
}

interface PageClient {
  readonly client: Client;
  readonly producer: Producer;
}

interface OpenedScene {
  readonly stream: SceneStream;
  readonly cluster: LiveCluster;
  readonly originMs: number;
  readonly nodes: readonly LiveNode[];
}

/**
 * Returns all nodes of the cluster. A node that the user named keeps the address that was given.
 */
export async function findNodes(
  connection: ClusterConnection,
  endpoints: readonly string[],
  timeoutMs: number,
): Promise<readonly LiveNode[]> {
  const access = await connection.access();

  const given = new Map<string, string>();
  await Promise.allSettled(
    endpoints.map(async (address) => {
      const request = { cluster: false, brief: true };
      const { nodes } = await callNode(address, "Status", request, timeoutMs, access);
      if (nodes[0] !== undefined) given.set(nodes[0].nodeId, address);
    }),
  );

  const members = await connection.askStatus(endpoints, timeoutMs);
  return members.map(({ nodeId, clientAddress }) => {
    return { nodeId, address: given.get(nodeId) ?? clientAddress };
  });
}
