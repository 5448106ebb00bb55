import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { deferred } from "../../common/promises.ts";
import { identify } from "../../storage/node-process-identity.ts";
import { askStatus, connectError, leaderOf } from "../cluster-client.ts";
import { EXIT, Failure } from "../failure.ts";
import { LiveSource, PAGE_PORTS, readPageFiles } from "../live-page.ts";
import { isLeaderReady, type LogLine } from "../../server/log-line.ts";
import type { LiveNode } from "../../view/live-cluster.ts";
import { RequestError, ViewServer } from "../../view/server.ts";
import {
  clusterFilePath,
  type ControlAnswer,
  type ControlRequest,
  type ControlServer,
  type ProcessReport,
  removeClusterFile,
  serveControl,
  writeClusterFile,
} from "./control.ts";
import { type LocalCluster, type NodeProcess, requireFreePorts } from "./local-cluster.ts";
import { ManagedNode } from "./managed-node.ts";
import { clientOf, Narrator, WriteWatch } from "./messages.ts";
import { writeLastRun } from "./remove-data.ts";

const LEADER_PATIENCE_MS = 10_000;
const PUBLISH_RETRY_MS = 1_000;
/** How long `restart` waits for a node to serve clients. */
const SERVING_PATIENCE_MS = 30_000;
const POLL_MS = 50;
const POLL_TIMEOUT_MS = 2_000;
/** How long a rolling restart waits for a node that fetches what it missed. */
const CATCH_UP_PATIENCE_MS = 300_000;

/** Runs the nodes of a Procfile, prints what happens, and serves commands of other terminals. */
export class Supervisor {
  readonly #cluster: LocalCluster;
  readonly #file: string;
  readonly #narrator: Narrator;
  readonly #fileWatch: WriteWatch;
  /** The latest write of the cluster file; the next one waits for it. */
  #published: Promise<void> = Promise.resolve();
  #publishAgain: NodeJS.Timeout | undefined;
  readonly #nodes: ManagedNode[];
  /** Reads the Procfile again. */
  readonly #readAgain: () => Promise<LocalCluster>;
  readonly #token = randomBytes(16).toString("hex");
  readonly #identity = identify(process.pid);
  readonly #startedAtMs = Date.now();
  readonly #stopped = deferred<number>();
  #control: ControlServer | undefined;
  readonly #pageSource: LiveSource;
  #page: ViewServer | undefined;
  #announced = false;
  #stopping = false;

  constructor(cluster: LocalCluster, readAgain: () => Promise<LocalCluster>) {
    this.#cluster = cluster;
    this.#readAgain = readAgain;
    this.#file = clusterFilePath(cluster.directory);
    this.#narrator = new Narrator(cluster.processes.map(({ name }) => name));
    this.#fileWatch = new WriteWatch(this.#file, (text) => this.#narrator.say(text));
    this.#nodes = cluster.processes.map((spec) => this.#manage(spec));
    this.#pageSource = new LiveSource(() => this.#liveNodes(), {
      verbs: ["append", "kill", "pause", "resume", "start"],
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
    );
  }

  /** Its own nodes, and members that were started elsewhere. */
  async #liveNodes(): Promise<readonly LiveNode[]> {
    const own = this.#nodes.map(liveNodeOf);
    const members = await askStatus(this.#endpoints(), POLL_TIMEOUT_MS).catch(() => []);
    const others = members.flatMap(({ clientAddress: address, nodeId }) =>
      address === "" || this.#nodeOf(nodeId) !== undefined ? [] : { nodeId, address },
    );
    return [...own, ...others];
  }

  /** Resolves to the exit code once everything has stopped. */
  async run(): Promise<number> {
    this.#control = await serveControl(this.#token, (request) => this.#handle(request));
    for (const node of this.#nodes) node.start();
    await this.#servePage();
    await this.#publish();
    return this.#stopped.promise;
  }

  /** Stops all nodes in good order; the second call kills them. */
  stop(exitCode: number): void {
    const again = this.#stopping;
    this.#stopping = true;
    if (again) for (const node of this.#nodes) void node.kill("SIGKILL");
    else void this.#stopAll(exitCode);
  }

  async #stopAll(exitCode: number): Promise<void> {
    this.#narrator.say("stopping");
    await Promise.all(this.#nodes.map((node) => node.stop()));
    await this.#finish(exitCode);
  }

  async #finish(exitCode: number): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.closeLog()));
    clearTimeout(this.#publishAgain);
    await this.#published;
    removeClusterFile(this.#file);
    this.#control?.close();
    await this.#page?.close();
    await this.#pageSource.close();
    this.#narrator.say("all nodes are down; the log stays in data/");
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
    if (!this.#announced)
      this.#narrator.banner(leader, this.#cluster, this.#endpoints(), http, page);
    this.#announced = true;
    void this.#publish();
  }

  /** The leader that a node begins to follow, if it was started elsewhere. */
  #leaderElsewhereIn({ event, leaderId }: LogLine): string | undefined {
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

  async #handle(request: ControlRequest): Promise<ControlAnswer> {
    const { verb, signal = "SIGKILL" } = request;
    if (verb === "ping" || verb === "status") return this.#answer([]);
    if (verb === "page") return { ...this.#answer([]), page: this.#page?.addresses() };
    if (verb === "down") {
      const gone = this.#nodes.filter(({ isUp }) => isUp).map(({ name }) => name);
      if (!this.#stopping) this.stop(EXIT.ok);
      return this.#answer([`stopping ${gone.join(", ")}`]);
    }
    if (verb === "awaitLeader") {
      const { name, term } = await this.#leader();
      return this.#answer([`${name} leads term ${term}`]);
    }
    if (verb === "restart" && request.rolling === true)
      return this.#answer(await this.#restartRolling(request.nodes));
    if (verb === "restart") await this.#readProcfile(request.nodes);
    const lines: string[] = [];
    // `restart` without names restarts all nodes that are down.
    const chosen =
      verb === "restart" && request.nodes.length === 0
        ? this.#nodes.filter(({ isUp }) => !isUp)
        : await this.#select(request.nodes);
    if (chosen.length === 0) lines.push("no node is down");
    for (const node of chosen) {
      if (verb === "kill") lines.push(await this.#kill(node, signal));
      if (verb === "pause") lines.push(this.#pause(node));
      if (verb === "resume") lines.push(this.#resume(node));
      if (verb === "restart") lines.push(await this.#restart(node));
      await this.#publish();
    }
    return this.#answer(lines);
  }

  /** The cluster does not need its page: it starts without one, too. */
  async #servePage(): Promise<void> {
    try {
      this.#page = await ViewServer.start({
        source: this.#pageSource,
        files: readPageFiles(),
        ports: PAGE_PORTS,
        shown: "live",
      });
    } catch (thrown) {
      this.#narrator.say(`there is no page to see the nodes: ${(thrown as Error).message}`);
    }
  }

  async #actForPage(verb: string, nodeId: string): Promise<void> {
    const node = this.#nodeOf(nodeId);
    if (node === undefined)
      throw new RequestError(404, `${nodeId} was started elsewhere: only there can it be stopped`);
    const known = verb === "start" ? "restart" : (verb as "kill" | "pause" | "resume");
    await this.#handle({ verb: known, nodes: [node.name] });
  }

  #nodeOf(nodeId: string): ManagedNode | undefined {
    return this.#nodes.find(({ spec }) => spec.nodeId === nodeId);
  }

  async #kill(node: ManagedNode, signal: NodeJS.Signals): Promise<string> {
    if (!node.isUp) return `${node.name} is down already`;
    await node.kill(signal);
    const { name } = node;
    return `${name} got ${signal} and stays down until \`balsa cluster restart ${name}\``;
  }

  #pause(node: ManagedNode): string {
    if (!node.isUp) return `${node.name} is down`;
    node.pause();
    this.#narrator.sayOf(node.name, `is paused until \`balsa cluster resume ${node.name}\``);
    return `${node.name} is paused until \`balsa cluster resume ${node.name}\``;
  }

  #resume(node: ManagedNode): string {
    if (!node.isUp) return `${node.name} is down: \`balsa cluster restart ${node.name}\``;
    if (node.report().state !== "paused") return `${node.name} is not paused`;
    node.resume();
    this.#narrator.sayOf(node.name, "continues");
    return `${node.name} continues`;
  }

  async #restart(node: ManagedNode): Promise<string> {
    await node.stop();
    if (this.#stopping) throw refusal("the cluster is being stopped");
    const done = node.report().starts === 0 ? "is started" : "is started again";
    node.start();
    this.#narrator.sayOf(node.name, done);
    await this.#untilItServes(node);
    if (node.isUp) return `${node.name} ${done}`;
    return `${node.name} was started and is down again, ${node.report().reason}`;
  }

  /**
   * Restarts nodes under load. Those that are down or paused come first, because no other may be
   * stopped before they are back. The leader comes last, so the leadership moves only once.
   */
  async #restartRolling(selectors: readonly string[]): Promise<readonly string[]> {
    const chosen = new Set(await this.#select(selectors.length === 0 ? ["all"] : selectors));
    const { node: leader } = await this.#leader();
    const others = [...chosen].filter((node) => node !== leader);
    const inOrder = [...others.filter((node) => !isRunning(node)), ...others.filter(isRunning)];
    if (leader !== undefined && chosen.has(leader)) inOrder.push(leader);
    const lines: string[] = [];
    for (const node of inOrder) {
      if (isRunning(node))
        for (const other of this.#nodes) if (other !== node) await this.#untilCaughtUp(other);
      lines.push(await this.#restart(node));
      await this.#publish();
      await this.#untilCaughtUp(node);
    }
    return lines;
  }

  /** @throws Failure when the node does not catch up: another one must not be stopped now */
  async #untilCaughtUp(awaited: ManagedNode): Promise<void> {
    const { name, spec } = awaited;
    const deadline = Date.now() + CATCH_UP_PATIENCE_MS;
    let wanted: number | undefined;
    while (isRunning(awaited) && Date.now() < deadline && !this.#stopping) {
      const nodes = await askStatus(this.#endpoints(), POLL_TIMEOUT_MS).catch(() => []);
      const leader = leaderOf(nodes);
      wanted ??= leader?.commitIndex;
      if (leader?.nodeId === spec.nodeId) return;
      const node = nodes.find(({ nodeId }) => nodeId === spec.nodeId);
      const follows = node?.role === "follower" || node?.role === "learner";
      if (follows && node.leaderId === leader?.nodeId && node.durableIndex >= (wanted ?? Infinity))
        return;
      await sleep(POLL_MS);
    }
    throw refusal(`${name} has not caught up; the other nodes were not restarted`);
  }

  /** So the next command finds it, and a restart of all nodes never stops two at once. */
  async #untilItServes(node: ManagedNode): Promise<void> {
    const deadline = Date.now() + SERVING_PATIENCE_MS;
    while (node.isUp && !this.#stopping && Date.now() < deadline) {
      if ((await connectError(node.spec.listenClient)) === undefined) return;
      await sleep(POLL_MS);
    }
  }

  /** Lines of the Procfile that are new, or have changed, count from the next restart on. */
  async #readProcfile(names: readonly string[]): Promise<void> {
    if (names.every((name) => name === "leader" || name === "all")) return;
    const { processes } = await this.#readAgain();
    for (const spec of processes.filter(({ name }) => names.includes(name))) {
      const at = this.#nodes.findIndex(({ name }) => name === spec.name);
      const old = this.#nodes[at];
      if (old?.spec.command === spec.command && old.spec.dataDirectory === spec.dataDirectory)
        continue;
      await old?.stop();
      await requireFreePorts([spec]);
      this.#nodes.splice(old === undefined ? this.#nodes.length : at, 1, this.#manage(spec));
    }
  }

  async #select(selectors: readonly string[]): Promise<readonly ManagedNode[]> {
    const chosen = new Set<ManagedNode>();
    for (const selector of selectors) {
      if (selector === "all") for (const node of this.#nodes) chosen.add(node);
      else if (selector === "leader") {
        const { name, node } = await this.#leader();
        if (node === undefined)
          throw refusal(
            `${name} leads, and was started elsewhere`,
            "stop it there; or `balsa leader transfer --to` a node of `balsa cluster status`",
          );
        chosen.add(node);
      } else {
        const node = this.#nodes.find(({ name }) => name === selector);
        const names = this.#nodes.map(({ name }) => name).join(", ");
        if (node === undefined)
          throw refusal(
            `there is no node "${selector}" in this Procfile`,
            `nodes: ${names}; or leader, or all`,
          );
        chosen.add(node);
      }
    }
    return [...chosen];
  }

  /** Who leads. Waits a while for a running election. */
  async #leader(): Promise<Leader> {
    const deadline = Date.now() + LEADER_PATIENCE_MS;
    while (Date.now() < deadline && !this.#stopping) {
      const leading = this.#nodes.filter((node) => isRunning(node) && roleOf(node) === "leader");
      // A deposed leader may still claim to lead: the highest term is right.
      leading.sort((a, b) => b.report().term - a.report().term);
      const [node] = leading;
      if (node !== undefined) return { name: node.name, term: node.report().term, node };
      if (this.#nodes.some((each) => roleOf(each) === "follower")) {
        const found = leaderOf(await askStatus(this.#endpoints(), POLL_TIMEOUT_MS).catch(() => []));
        if (found !== undefined && this.#nodeOf(found.nodeId) === undefined)
          return { name: found.nodeId, term: found.term, node: undefined };
      }
      await sleep(POLL_MS);
    }
    throw new Failure(
      EXIT.noQuorum,
      "NO_QUORUM",
      "no node leads at the moment",
      `a majority must be up: \`balsa cluster status\``,
    );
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

/** The node for its page. What the supervisor knows of the process need not be asked. */
function liveNodeOf(node: ManagedNode): LiveNode {
  const { nodeId, listenClient: address } = node.spec;
  const process: LiveNode["process"] = () => {
    const { state, reason } = node.report();
    if (state === "running") return { state: "up" };
    if (state === "paused") return { state };
    const hasEndedItself = reason !== undefined && !/^(killed|stopped)/.test(reason);
    return { state: hasEndedItself ? "halted" : "down", reason };
  };
  return { nodeId, address, process };
}

interface Leader {
  readonly name: string;
  readonly term: number;
  /** Absent: a member that was started elsewhere. */
  readonly node: ManagedNode | undefined;
}

function roleOf(node: ManagedNode): ProcessReport["role"] {
  return node.report().role;
}

/** Neither down nor paused. */
function isRunning(node: ManagedNode): boolean {
  return node.report().state === "running";
}

function refusal(message: string, hint?: string): Failure {
  return new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", message, hint);
}
