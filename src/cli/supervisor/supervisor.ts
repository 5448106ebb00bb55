import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { partitionName, partitionOf } from "../../common/partition-name.ts";
import { identify } from "../../storage/system/process-identity.ts";
import type { ClusterConnection } from "../connection/cluster-connection.ts";
import { EXIT, reportOf } from "../failure.ts";
import { LiveLogs } from "../page/live-logs.ts";
import { PAGE_PORTS, readPageFiles } from "../page/live-page.ts";
import { isLeaderReady, type LogLine } from "../../server/log-line.ts";
import type { KnownProcess, LiveNode } from "../../view/live-cluster.ts";
import { RequestError, ViewServer } from "../../view/server.ts";
import {
  clusterFilePath,
  type ProcessReport,
  removeClusterFile,
  writeClusterFile,
} from "./cluster-file.ts";
import {
  type ControlAnswer,
  type ControlRequest,
  type ControlServer,
  type ControlVerb,
  type Requester,
  serveControl,
} from "./control.ts";
import { type LocalCluster, type NodeProcess, requireFreePorts } from "./local-cluster.ts";
import { type FaultTools, ManagedNode } from "./managed-node.ts";
import { clientOf, StatePrinter, WriteErrorReporter } from "./messages.ts";
import { writeLastRun } from "./remove-data.ts";
import { NodeActions, POLL_TIMEOUT_MS } from "./node-actions.ts";
import { requireEnoughNodes } from "./failed-start.ts";

const PUBLISH_RETRY_MS = 1_000;

/** Maps the web page's actions on a node to the supervisor's control requests. */
const PAGE_VERBS: ReadonlyMap<string, ControlVerb> = new Map([
  ["kill", "kill"],
  ["pause", "pause"],
  ["resume", "resume"],
  ["start", "restart"],
  ["isolate", "isolate"],
  ["reconnect", "heal"],
]);

/** Runs the nodes of a Procfile, prints what happens, and serves commands of other terminals. */
export class Supervisor {
  readonly #cluster: LocalCluster;
  readonly #connection: ClusterConnection;
  readonly #tools: FaultTools;
  readonly #file: string;
  readonly #narrator: StatePrinter;
  readonly #fileWatch: WriteErrorReporter;
  /** The latest write of the cluster file; the next one waits for it. */
  #published: Promise<void> = Promise.resolve();
  #publishAgain: NodeJS.Timeout | undefined;
  readonly #nodes: ManagedNode[];
  readonly #actions: NodeActions;
  /** The nodes that a click on the page is starting. */
  readonly #startedByPage = new Set<ManagedNode>();
  /** Reads the Procfile again. */
  readonly #readAgain: () => Promise<LocalCluster>;
  readonly #token = randomBytes(16).toString("hex");
  readonly #identity = identify(process.pid);
  readonly #startedAtMs = Date.now();
  readonly #stopped = Promise.withResolvers<number>();
  #control: ControlServer | undefined;
  readonly #pageSource: LiveLogs;
  #page: ViewServer | undefined;
  #announced = false;
  #stopping = false;

  constructor(
    cluster: LocalCluster,
    connection: ClusterConnection,
    readAgain: () => Promise<LocalCluster>,
    tools: FaultTools = {},
  ) {
    this.#cluster = cluster;
    this.#tools = tools;
    this.#connection = connection;
    this.#readAgain = readAgain;
    this.#file = clusterFilePath(cluster.directory);

    this.#narrator = new StatePrinter(cluster.processes.map(({ name }) => name));
    this.#fileWatch = new WriteErrorReporter(this.#file, (text) => this.#narrator.say(text));
    this.#nodes = cluster.processes.map((spec) => this.#manage(spec));

    this.#actions = new NodeActions(this.#nodes, this.#narrator, {
      connection,
      ...tools,
      isStopping: () => this.#stopping,
      endpoints: () => this.#endpoints(),
      nodeOf: (nodeId) => this.#nodeOf(nodeId),
      publish: () => this.#publish(),
    });
    this.#pageSource = new LiveLogs(connection, () => this.#liveNodes(), {
      verbs: ["append", ...PAGE_VERBS.keys(), "set"],
      run: (verb, nodeId) => this.#actForPage(verb, nodeId),
      dataDirectoryOf: (nodeId) => this.#nodeOf(nodeId)?.spec.dataDirectory,
      client: clientOf(cluster.processes),
    });
  }

  #manage(spec: NodeProcess): ManagedNode {
    return new ManagedNode(
      spec,
      this.#cluster.directory,
      {
        logged: (node, line) => this.#logged(node, line),
        ended: (node) => this.#ended(node),
      },
      (text) => this.#narrator.sayOf(spec.name, text),
      this.#tools,
    );
  }

  /** Returns the supervisor's own nodes, and the members that were started elsewhere. */
  async #liveNodes(): Promise<readonly LiveNode[]> {
    const own = this.#nodes.map(liveNodeOf);
    const members = await this.#connection
      .askStatus(this.#endpoints(), POLL_TIMEOUT_MS)
      .catch(() => []);
    const others = members.flatMap(({ clientAddress: address, nodeId }) =>
      address === "" || this.#nodeOf(nodeId) !== undefined ? [] : { nodeId, address },
    );
    return [...own, ...others];
  }

  /** Resolves to the exit code once everything has stopped. */
  async run(): Promise<number> {
    for (const { spec } of this.#nodes) await this.#tools.network?.add(spec);
    this.#control = await serveControl(this.#token, (request, requester) =>
      this.#handle(request, requester),
    );
    for (const node of this.#nodes) node.start();
    await this.#servePage();
    await this.#publish();
    return this.#stopped.promise;
  }

  /** Stops all nodes gracefully; the second call kills them. */
  stop(exitCode: number): void {
    const again = this.#stopping;
    this.#stopping = true;
    if (again) for (const node of this.#nodes) void node.kill("SIGKILL");
    else void this.#stopAll(exitCode);
  }

  async #stopAll(exitCode: number): Promise<void> {
    this.#narrator.say("stopping");
    this.#tools.failpoints?.disarmAll();
    await Promise.all(this.#nodes.map((node) => node.stop()));
    await this.#finish(exitCode);
  }

  async #finish(exitCode: number): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.closeLog()));
    clearTimeout(this.#publishAgain);
    await this.#published;
    removeClusterFile(this.#file);
    this.#tools.failpoints?.close();
    this.#control?.close();
    await this.#tools.network?.close();
    await this.#page?.close();
    await this.#pageSource.close();
    this.#narrator.say("all nodes are down; their data stays");
    this.#stopped.resolve(exitCode);
  }

  #logged(node: ManagedNode, line: LogLine): void {
    this.#narrator.logged(node.name, line);
    const leader = isLeaderReady(line) ? node.name : this.#leaderElsewhereIn(line);
    if (leader === undefined) return;
    const http = this.#nodes.flatMap(({ spec: { listenHttp, tls } }) =>
      listenHttp === undefined ? [] : `http${tls ? "s" : ""}://${listenHttp}/metrics`,
    );
    const page = this.#page?.address;
    if (!this.#announced) {
      this.#narrator.banner(leader, this.#cluster, this.#endpoints(), http, page);
    }
    this.#announced = true;
    void this.#publish();
  }

  /** The leader that a node begins to follow, if it was started elsewhere. */
  #leaderElsewhereIn({ event, leaderId, log }: LogLine): string | undefined {
    if (log !== undefined) return undefined;
    if (event !== "leader.followed" || typeof leaderId !== "string") return undefined;
    return this.#nodeOf(leaderId) === undefined ? leaderId : undefined;
  }

  #ended(node: ManagedNode): void {
    if (!this.#stopping) {
      const { reason = "" } = node.report();
      const again = `stays down until \`balsa cluster restart ${node.name}\``;
      this.#narrator.sayOf(node.name, `is down, ${reason}; ${again}`);
      void this.#publish();
    }
    // All nodes have failed, perhaps because of a taken port or a full disk.
    if (!this.#stopping && this.#nodes.every(({ failed }) => failed)) {
      this.#stopping = true;
      void this.#finish(node.exitCode ?? EXIT.error);
    }
  }

  async #handle(request: ControlRequest, requester: Requester): Promise<ControlAnswer> {
    const { verb, log } = request;
    if (verb === "ping") return this.#answer([]);
    if (verb === "status") return this.#answer(this.#tools.failpoints?.armedTexts ?? []);
    if (verb === "page") return { ...this.#answer([]), page: this.#page?.addresses() };

    if (verb === "down") {
      const gone = this.#nodes.filter(({ isUp }) => isUp).map(({ name }) => name);
      if (!this.#stopping) this.stop(EXIT.ok);
      return this.#answer([`stopping ${gone.join(", ")}`]);
    }

    if (verb === "awaitLeader") {
      const checkWait = () => requireEnoughNodes(this.#nodes);
      const { name, node, term } = await this.#actions.leader(undefined, checkWait);
      // A single node needs no votes, so it may lead before its client port is open.
      if (node !== undefined) await this.#actions.untilItServes(node);
      return this.#answer([`${name} leads term ${term}`]);
    }

    if (request.at !== undefined) {
      return this.#answer([await this.#actions.atMoment(request, request.at, requester)]);
    }
    if (log === undefined) return this.#act(request, requester);

    const { partitions = 1 } = await this.#actions.resolve(log);
    const { partition, topic } = partitionOf(log);
    const which =
      partitions > 1 ? `${partitionName(topic, partition)}, one of ${partitions} partitions` : log;
    const leader = (await this.#actions.select(["leader"], log)).map(({ name }) => name);
    const nodes = request.nodes.flatMap((name) => (name === "leader" ? leader : name));
    const { lines } = await this.#act({ ...request, nodes }, requester);
    return this.#answer([`found the leader of log ${which}: ${leader.join()}`, ...lines]);
  }

  /** Serves the requests that act on nodes. */
  async #act(request: ControlRequest, requester: Requester): Promise<ControlAnswer> {
    const { verb, signal = "SIGKILL" } = request;
    if (verb === "isolate" || verb === "heal") {
      const done = await this.#actions[verb](request.nodes);
      await this.#publish();
      return this.#answer(done);
    }

    const specs = verb === "restart" ? await this.#readProcfile(request) : [];
    const renewed = (node: ManagedNode) => this.#renewed(node, specs);
    if (verb === "restart" && request.rolling === true) {
      return this.#answer(await this.#actions.restartRolling(request.nodes, renewed, requester));
    }

    const lines: string[] = [];
    // `restart` without names restarts all nodes that are down.
    const chosen =
      verb === "restart" && request.nodes.length === 0
        ? this.#nodes.filter(({ isUp }) => !isUp)
        : await this.#actions.select(request.nodes);
    if (chosen.length === 0) lines.push("no node is down");

    for (const node of chosen) {
      // The command was interrupted, and nobody reads this answer.
      if (verb === "restart" && requester.signal.aborted) break;
      if (verb === "kill") lines.push(await this.#actions.kill(node, signal));
      if (verb === "pause") lines.push(this.#actions.pause(node));
      if (verb === "resume") lines.push(this.#actions.resume(node));
      if (verb === "restart") lines.push(await this.#actions.restart(await renewed(node)));
      await this.#publish();
    }

    return this.#answer(lines);
  }

  /** Starts the page's server. The cluster runs without a page if that fails. */
  async #servePage(): Promise<void> {
    try {
      this.#page = await ViewServer.start({
        source: this.#pageSource,
        files: readPageFiles(),
        ports: PAGE_PORTS,
        shown: "live",
      });
    } catch (thrown) {
      this.#narrator.say(`there is no web UI: ${(thrown as Error).message}`);
    }
  }

  async #actForPage(verb: string, nodeId: string | undefined): Promise<void> {
    const node = nodeId === undefined ? undefined : this.#nodeOf(nodeId);
    if (nodeId !== undefined && node === undefined) {
      throw new RequestError(404, `${nodeId} was started elsewhere: only there can it be stopped`);
    }
    const known = PAGE_VERBS.get(verb);
    if (known === undefined) throw new RequestError(400, `"${verb}" is not an action on a node`);

    // The page may show the past, or another tab may have been faster. `restart` would stop the
    // node first.
    const started = known === "restart" ? node : undefined;
    if (started !== undefined && (started.isUp || this.#startedByPage.has(started))) return;

    // The user may click "reconnect" (`heal`) on a node that was not isolated itself. If such a
    // node has cut links, the cause must be that other nodes are isolated. So all nodes are
    // reconnected.
    const isForAll = node === undefined || (known === "heal" && !node.isIsolated);
    const page = { signal: new AbortController().signal, progress: () => undefined };
    if (started !== undefined) this.#startedByPage.add(started);
    try {
      await this.#act({ verb: known, nodes: isForAll ? [] : [node.name] }, page);
    } catch (thrown) {
      const { message, hint } = reportOf(thrown);
      throw new RequestError(409, hint === undefined ? message : `${message}: ${hint}`);
    } finally {
      if (started !== undefined) this.#startedByPage.delete(started);
    }
  }

  #nodeOf(nodeId: string): ManagedNode | undefined {
    return this.#nodes.find(({ spec }) => spec.nodeId === nodeId);
  }

  /** Reads the Procfile again. A new line becomes a node if the request names it. */
  async #readProcfile({ nodes: names, rolling }: ControlRequest): Promise<readonly NodeProcess[]> {
    const now = await this.#readAgain().catch((thrown: unknown) => {
      // A node that is down should not wait until somebody has finished an edit.
      if (rolling === true || names.length > 0) throw thrown;
      this.#narrator.say(`the Procfile is not read again: ${(thrown as Error).message}`);
    });
    // If the Procfile is gone, the cluster must not turn into the one that comes with Balsa.
    if (now === undefined || now.isBuiltIn) return [];
    const { processes } = now;
    for (const spec of processes) {
      const isNew = !this.#nodes.some(({ name }) => name === spec.name);
      if (!isNew || !names.includes(spec.name)) continue;
      await requireFreePorts([spec]);
      this.#nodes.push(this.#manage(spec));
    }
    return processes;
  }

  /**
   * If the node's line, directory or addresses have changed, this stops the node and returns a new
   * one that is not started yet.
   */
  async #renewed(old: ManagedNode, specs: readonly NodeProcess[]): Promise<ManagedNode> {
    const spec = specs.find(({ name }) => name === old.name) ?? old.spec;
    // The node's proxies are started or updated, because the node may be new, or its config file
    // may give it another address.
    if (specs.includes(spec)) await this.#tools.network?.add(spec);
    if (isDeepStrictEqual({ ...old.spec, place: spec.place }, spec)) return old;
    await requireFreePorts([spec], old.spec);
    await old.stop();
    const node = this.#manage(spec);
    const at = this.#nodes.findIndex(({ name }) => name === old.name);
    this.#nodes.splice(at, 1, node);
    return node;
  }

  #answer(lines: readonly string[]): ControlAnswer {
    return { lines, nodes: this.#reports() };
  }

  #reports(): readonly ProcessReport[] {
    return this.#nodes.map((node) => node.report());
  }

  #endpoints(): readonly string[] {
    return this.#nodes.map(({ spec }) => spec.listenClient);
  }

  /** Writes the cluster file. Resolves after the first attempt; a failed one is repeated later. */
  #publish(): Promise<void> {
    // A node that is down may have been removed, and the others then refuse its certificate.
    const tls = this.#nodes.find(({ isUp }) => isUp)?.spec.tls;
    if (tls !== undefined) this.#connection.identifyAs(tls);

    this.#published = this.#published.then(() => this.#writeFile());
    return this.#published;
  }

  async #writeFile(): Promise<void> {
    if (this.#stopping || this.#control === undefined) return;
    await Promise.all(this.#nodes.map(({ identified }) => identified));

    try {
      await writeClusterFile(this.#file, {
        version: 1,
        supervisor: await this.#identity,
        control: { port: this.#control.port, token: this.#token },
        failpoints: this.#tools.failpoints !== undefined,
        startedAtMs: this.#startedAtMs,
        endpoints: this.#endpoints(),
        nodes: this.#reports(),
      });
      await writeLastRun(
        this.#cluster.directory,
        this.#nodes.map(({ spec }) => spec),
      );
      this.#fileWatch.succeeded();
    } catch (error) {
      this.#fileWatch.failed(error);
      this.#publishAgain ??= setTimeout(() => {
        this.#publishAgain = undefined;
        void this.#publish();
      }, PUBLISH_RETRY_MS).unref();
    }
  }
}

/** Adapts a node for the page, which then gets the state of the process from the supervisor. */
function liveNodeOf(node: ManagedNode): LiveNode {
  const { nodeId, listenClient: address } = node.spec;
  const process: LiveNode["process"] = () => {
    const { state, reason } = node.report();
    const { ending, endedAtMs } = node;
    if (state === "running") return { state: "up", endedAtMs };
    if (state === "paused") return { state };
    return { ...endedBy(ending), reason, endedAtMs };
  };
  const transitions: LiveNode["transitions"] = () =>
    node.transitions.map(({ atMs, ending, reason }) =>
      ending === undefined ? { atMs, state: "up" } : { atMs, ...endedBy(ending), reason },
    );
  return { nodeId, address, process, transitions, isIsolated: () => node.isIsolated };
}

function endedBy(ending: ManagedNode["ending"]): KnownProcess {
  return { state: ending === "exited" ? "halted" : "down", wasKilled: ending === "killed" };
}
