import { setTimeout as sleep } from "node:timers/promises";
import { LogError } from "../../common/errors.ts";
import { messageAbout } from "../../common/log-hints.ts";
import { DEFAULT_LOG, DEFAULT_LOG_NAME, type LogId } from "../../common/log-id.ts";
import { type FailpointRule, type FailpointHit, placeText } from "../../common/failpoints.ts";
import { poll } from "../../common/system-poll.ts";
import { CatchUp } from "../connection/catch-up.ts";
import { leaderOf } from "../connection/cluster-client.ts";
import type { ClusterConnection } from "../connection/cluster-connection.ts";
import { askLog } from "../connection/cluster-logs.ts";
import { connectError } from "../connection/reachability.ts";
import { EXIT, Failure, reportOf } from "../failure.ts";
import { logsText } from "../health/named-logs.ts";
import { askLogsOnNodes, type LogOnNodes } from "../connection/log-statuses.ts";
import type { ProcessReport } from "./cluster-file.ts";
import type { ControlRequest, MomentRequest, Requester } from "./control.ts";
import { armedText } from "./local-failpoints.ts";
import type { LocalNetwork } from "./local-network.ts";
import type { FaultTools, ManagedNode } from "./managed-node.ts";
import { whyMembersChange } from "./member-changes.ts";
import type { StatePrinter } from "./messages.ts";

const LEADER_TIMEOUT_MS = 10_000;

const POLL_MS = 50;
/** How an action waits for a node to serve clients, or to switch its links. */
const SERVING = { everyMs: POLL_MS, timeoutMs: 30_000 };
/**
 * Changes of members are polled less often, because that asks all logs and a change takes seconds.
 */
const CHANGE_POLL_MS = 500;
export const POLL_TIMEOUT_MS = 2_000;
/** How long a rolling restart waits for a node that fetches what it missed. */
const CATCH_UP_TIMEOUT_MS = 300_000;
/** How often a rolling restart says what it is waiting for. */
const REMIND_EVERY_MS = 5_000;

interface Leader {
  readonly name: string;
  readonly term: number;
  /** Undefined if the leader was started elsewhere. */
  readonly node: ManagedNode | undefined;
}

function roleOf(node: ManagedNode): ProcessReport["role"] {
  return node.report().role;
}

/** Whether the node is neither down nor paused. */
function isRunning(node: ManagedNode): boolean {
  return node.report().state === "running";
}

/**
 * Whether to believe a node that claims to lead. An isolated node is not believed, because an
 * isolated leader steps down only after a delay.
 */
function canLead(node: ManagedNode): boolean {
  return isRunning(node) && !node.isIsolated;
}

function refusal(message: string, hint?: string): Failure {
  return new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", message, hint);
}

/** Returns a function that reports what is awaited, but only once in a while. */
function reminderFor({ progress }: Requester): (text: string) => void {
  let saidMs = Date.now();
  return (text) => {
    if (Date.now() - saidMs < REMIND_EVERY_MS) return;
    saidMs = Date.now();
    progress(text);
  };
}

function interrupted(all: readonly ManagedNode[], done: number): Failure {
  const names = all.map(({ name }) => name);
  const [restarted, rest] = [names.slice(0, done), names.slice(done)];
  const message = `interrupted; restarted: ${restarted.join(", ") || "no node"}`;
  const hint =
    rest.length === 0
      ? "`balsa wait --for caught-up` waits until the last one has caught up"
      : `\`balsa cluster restart --rolling ${rest.join(" ")}\` restarts the others`;
  return new Failure(EXIT.interrupted, "ABORTED", message, hint);
}

/** What the actions need of their supervisor. */
interface Supervision extends FaultTools {
  readonly connection: ClusterConnection;
  isStopping(): boolean;
  endpoints(): readonly string[];
  nodeOf(nodeId: string): ManagedNode | undefined;
  /** Writes the cluster file. */
  publish(): Promise<void>;
}

/** Returns the node as the current Procfile defines it. */
type Renewal = (node: ManagedNode) => Promise<ManagedNode>;

/** The actions of commands on supervised nodes. Each returns a sentence that says what it did. */
export class NodeActions {
  readonly #nodes: readonly ManagedNode[];
  readonly #narrator: StatePrinter;
  readonly #supervisor: Supervision;
  #isRolling = false;

  /** `nodes` is the supervisor's own list, which changes with the Procfile. */
  constructor(nodes: readonly ManagedNode[], narrator: StatePrinter, supervisor: Supervision) {
    this.#nodes = nodes;
    this.#narrator = narrator;
    this.#supervisor = supervisor;
  }

  async kill(node: ManagedNode, signal: NodeJS.Signals): Promise<string> {
    if (!node.isUp) return `${node.name} is down already`;
    await node.kill(signal);
    const { name } = node;
    return `${name} got ${signal} and stays down until \`balsa cluster restart ${name}\``;
  }

  pause(node: ManagedNode): string {
    if (!node.isUp) return `${node.name} is down`;
    node.pause();
    this.#narrator.sayOf(node.name, `is paused until \`balsa cluster resume ${node.name}\``);
    return `${node.name} is paused until \`balsa cluster resume ${node.name}\``;
  }

  resume(node: ManagedNode): string {
    if (!node.isUp) return `${node.name} is down: \`balsa cluster restart ${node.name}\``;
    if (node.report().state !== "paused") return `${node.name} is not paused`;
    node.resume();
    this.#narrator.sayOf(node.name, "continues");
    return `${node.name} continues`;
  }

  /**
   * Kills or pauses a node when it reaches the failpoint `moment`. If `nodes` is `any`, the first
   * node to reach the failpoint is hit.
   */
  async atMoment(
    { verb, nodes, log }: ControlRequest,
    { moment, skip, timeoutMs }: MomentRequest,
    { progress, signal }: Requester,
  ): Promise<string> {
    const { failpoints } = this.#supervisor;
    if (failpoints === undefined || this.#supervisor.isStopping()) {
      throw refusal("the cluster takes no failpoints now");
    }

    const named = log === DEFAULT_LOG_NAME ? undefined : log;
    // Check that the log exists, but ignore any other error. The lookup fails if the cluster has no
    // majority, and a user may want to arm a failpoint just then, for the next election.
    if (named !== undefined) {
      await this.resolve(named).catch((thrown: unknown) => {
        if (reportOf(thrown).code === "LOG_NOT_FOUND") throw thrown;
      });
    }

    const [chosen] = nodes.includes("any") ? [] : await this.select(nodes, named);
    const action = verb === "pause" ? "pause" : "kill";
    const rule: FailpointRule = { moment, node: chosen?.spec.nodeId, log, skip, action };
    const wait = timeoutMs === undefined ? undefined : { timeoutMs, signal };
    const done = failpoints.arm(rule, (reached) => this.#fire(action, reached), wait);

    this.#narrator.say(armedText(rule));
    if (wait === undefined) return armedText(rule);
    progress(`${armedText(rule)}; Ctrl-C disarms it`);
    return done;
  }

  async #fire(
    action: "kill" | "pause",
    { facts, log, name, node: id }: FailpointHit,
  ): Promise<string> {
    const node = this.#supervisor.nodeOf(id);
    const known = Object.entries(facts).map((fact) => fact.join(" "));
    const place = `${placeText({ moment: name, log })} (${known.join(", ")})`;
    const again = `\`balsa cluster ${action === "kill" ? "restart" : "resume"} ${node?.name}\``;
    if (action === "kill") await node?.kill("SIGKILL", `killed at ${place}`);
    else {
      node?.pause();
      this.#narrator.sayOf(node?.name ?? id, `is paused at ${place} until ${again}`);
    }
    await this.#supervisor.publish();
    const [what, state] = action === "kill" ? ["killed", "down"] : ["paused", "paused"];
    return `${node?.name} was ${what} at ${place}, and stays ${state} until ${again}`;
  }

  /** Cuts each of the nodes off from all others. */
  async isolate(selectors: readonly string[]): Promise<readonly string[]> {
    const network = this.#network();
    const serving = (await this.#askStatus()).filter(({ role }) => role !== "down");
    const elsewhere = serving.find(({ nodeId }) => this.#supervisor.nodeOf(nodeId)?.isUp !== true);
    if (elsewhere !== undefined) {
      throw refusal(
        `${elsewhere.nodeId} was started elsewhere, so its links cannot be cut`,
        "stop it there, give it a line in the Procfile, and run " +
          `\`balsa cluster restart ${elsewhere.nodeId}\``,
      );
    }
    if (this.#nodes.length === 1) throw refusal("a single node has no links to cut");

    const chosen = await this.select(selectors);
    const fixed = serving.find(({ nodeId }) => network.hasSwitched(nodeId) === undefined);
    if (fixed !== undefined) {
      throw refusal(
        `${fixed.nodeId} cannot switch its links, so no node was isolated`,
        "its line in the Procfile must pass the environment on",
      );
    }

    const changed = chosen.filter(({ isIsolated }) => !isIsolated);
    const nodeIds = changed.map(({ spec }) => spec.nodeId);
    try {
      await network.isolate(nodeIds);
      await this.#untilSwitched(network);
    } catch (thrown) {
      await network.heal(nodeIds);
      throw thrown;
    }

    return chosen.map((node) => {
      const { name } = node;
      if (!changed.includes(node)) return `${name} is isolated already`;
      const done = "is isolated from the other nodes until `balsa cluster heal`";
      this.#narrator.sayOf(name, done);
      return `${name} ${done}; clients still reach it`;
    });
  }

  /** Waits until the running nodes have left the cut links, so that nothing gets through. */
  async #untilSwitched(network: LocalNetwork): Promise<void> {
    const isLate = (node: ManagedNode): boolean =>
      isRunning(node) && network.hasSwitched(node.spec.nodeId) === false;
    await poll(() => !this.#nodes.some(isLate), SERVING);

    const late = this.#nodes.find(isLate);
    if (late === undefined) return;
    const message = `${late.name} has not switched its links, so no node was isolated`;
    const hint = `if it hangs, run \`balsa cluster restart ${late.name}\``;
    throw new Failure(EXIT.timeout, "TIMEOUT", message, hint);
  }

  /** Ends the isolation of the selected nodes, or of all nodes if `selectors` is empty. */
  async heal(selectors: readonly string[]): Promise<readonly string[]> {
    const network = this.#network();
    const chosen = selectors.length === 0 ? this.#isolated() : await this.select(selectors);
    if (chosen.length === 0) return ["no node is isolated"];
    const changed = chosen.filter(({ isIsolated }) => isIsolated);
    await network.heal(changed.map(({ spec }) => spec.nodeId));
    return chosen.map((node) => {
      const { name } = node;
      if (!changed.includes(node)) return `${name} is not isolated`;
      this.#narrator.sayOf(name, "is no longer isolated");
      return `${name} is no longer isolated`;
    });
  }

  #network(): LocalNetwork {
    const { network } = this.#supervisor;
    if (network !== undefined) return network;
    throw refusal(
      "a partition needs `balsa cluster up --faults`",
      "stop the cluster, and start it that way or with `npm start`; the data stays",
    );
  }

  #isolated(): readonly ManagedNode[] {
    return this.#nodes.filter(({ isIsolated }) => isIsolated);
  }

  async restart(node: ManagedNode): Promise<string> {
    await node.stop();
    if (this.#supervisor.isStopping()) throw refusal("the cluster is being stopped");
    const done = node.report().starts === 0 ? "is started" : "is started again";
    node.start();
    this.#narrator.sayOf(node.name, done);
    await this.untilItServes(node);
    const still = node.isIsolated ? ", and stays isolated until `balsa cluster heal`" : "";
    if (node.isUp) return `${node.name} ${done}${still}`;
    return `${node.name} was started and is down again, ${node.report().reason}`;
  }

  /**
   * Restarts nodes under load. Those that are down or paused come first, because no other may be
   * stopped before they are back. The leader comes last, so the leadership moves only once.
   * An interruption takes effect only between nodes, so it leaves none down.
   */
  async restartRolling(
    selectors: readonly string[],
    renewed: Renewal,
    requester: Requester,
  ): Promise<readonly string[]> {
    if (this.#isRolling) {
      throw refusal(
        "a rolling restart is under way",
        "the cluster's output says what it waits for",
      );
    }

    this.#isRolling = true;
    try {
      return await this.#roll(selectors, renewed, requester);
    } finally {
      this.#isRolling = false;
    }
  }

  async #roll(
    selectors: readonly string[],
    renewed: Renewal,
    requester: Requester,
  ): Promise<readonly string[]> {
    const chosen = new Set(await this.select(selectors.length === 0 ? ["all"] : selectors));
    const { node: leader } = await this.leader();
    const others = [...chosen].filter((node) => node !== leader);
    const inOrder = [...others.filter((node) => !isRunning(node)), ...others.filter(isRunning)];
    if (leader !== undefined && chosen.has(leader)) inOrder.push(leader);

    const lines: string[] = [];
    const { progress, signal } = requester;
    progress(`restarting ${inOrder.map(({ name }) => name).join(", then ")}`);
    try {
      for (const old of inOrder) {
        if (isRunning(old)) await this.#untilItMayStop(old, requester);
        signal.throwIfAborted();

        const step = `[${lines.length + 1}/${inOrder.length}] ${old.name}`;
        progress(`${step} ${old.isUp ? "stops and starts again" : "starts"}`);
        const node = await renewed(old);
        lines.push(await this.restart(node));
        await this.#supervisor.publish();
        await this.#untilCaughtUp(node, requester);
        progress(`${step} has caught up`);
      }
    } catch (thrown) {
      if (thrown !== signal.reason) throw thrown;
      const failure = interrupted(inOrder, lines.length);
      this.#narrator.say(`the rolling restart was ${failure.message}`);
      throw failure;
    }

    return lines;
  }

  /** @throws Failure if the node does not catch up, because no other node may be stopped then */
  async #untilCaughtUp(awaited: ManagedNode, requester: Requester): Promise<void> {
    const { connection } = this.#supervisor;
    const remind = reminderFor(requester);
    const { name, spec } = awaited;
    const deadline = Date.now() + CATCH_UP_TIMEOUT_MS;
    const catchUp = new CatchUp();
    const hasCaughtUp = (log: Pick<LogOnNodes, "id" | "nodes">): boolean =>
      catchUp.whyBehind(spec.nodeId, log) === undefined;

    let where = "";
    while (isRunning(awaited) && Date.now() < deadline && !this.#supervisor.isStopping()) {
      requester.signal.throwIfAborted();
      if (awaited.isIsolated) {
        throw refusal(
          `${name} is isolated and cannot catch up; the other nodes were not restarted`,
          "run `balsa cluster heal` first",
        );
      }

      remind(`waiting for ${name} to catch up${where}`);
      const nodes = await this.#askStatus();
      if (hasCaughtUp({ id: DEFAULT_LOG.id, nodes })) {
        const { logs, unseen } = await askLogsOnNodes(connection, nodes, POLL_TIMEOUT_MS);
        const behind = logs.filter((log) => !hasCaughtUp(log)).map((log) => log.name);
        if (behind.length === 0 && unseen === undefined) return;
        where = behind.length > 0 ? ` in ${logsText(behind)}` : ` in all logs (${unseen})`;
      }
      await sleep(POLL_MS);
    }

    throw refusal(`${name} has not caught up${where}; the other nodes were not restarted`);
  }

  /** Waits until `next` may stop. A learner that has caught up may not count in every log yet. */
  async #untilItMayStop(next: ManagedNode, requester: Requester): Promise<void> {
    const { connection } = this.#supervisor;
    const remind = reminderFor(requester);
    const deadline = Date.now() + CATCH_UP_TIMEOUT_MS;

    let why: string | undefined;
    while (Date.now() < deadline && !this.#supervisor.isStopping()) {
      requester.signal.throwIfAborted();
      for (const other of this.#nodes) {
        if (other !== next) await this.#untilCaughtUp(other, requester);
      }

      const now = await whyMembersChange(connection, this.#supervisor.endpoints(), POLL_TIMEOUT_MS);
      if (now === undefined) return;
      if (why === undefined) this.#narrator.sayOf(next.name, `is restarted later: ${now}`);
      why = now;
      remind(`${next.name} is restarted later: ${now}`);
      await sleep(CHANGE_POLL_MS);
    }

    throw refusal(
      `${next.name} and the nodes after it were not restarted: ${why ?? "the cluster stops"}`,
      "`balsa members list` shows how far a change is",
    );
  }

  /**
   * Waits until the node listens, so that the next command finds it and two nodes are never down at
   * once.
   */
  async untilItServes(node: ManagedNode): Promise<void> {
    const serves = async () => (await connectError(node.spec.listenClient)) === undefined;
    await poll(() => !node.isUp || this.#supervisor.isStopping() || serves(), SERVING);
  }

  /** Returns the status of all nodes, or an empty list if no node answers. */
  #askStatus(logId?: LogId): Promise<LogOnNodes["nodes"]> {
    const { connection } = this.#supervisor;
    return connection
      .askStatus(this.#supervisor.endpoints(), POLL_TIMEOUT_MS, logId)
      .catch((thrown: unknown) => {
        // A fault of the supervisor itself must not look like nodes that are down.
        if (thrown instanceof LogError) return [];
        throw thrown;
      });
  }

  /**
   * Returns the nodes that the selectors name. A selector is a node's name, `all` or `leader`.
   * @param log the log whose leader `leader` selects; by default, the default log
   */
  async select(selectors: readonly string[], log?: string): Promise<readonly ManagedNode[]> {
    const chosen = new Set<ManagedNode>();
    for (const selector of selectors) {
      if (selector === "all") for (const node of this.#nodes) chosen.add(node);
      else if (selector === "leader") {
        const { name, node } = await this.leader(log);
        if (node === undefined) {
          throw refusal(
            `${name} leads, and was started elsewhere`,
            "stop it there; or choose a node of `balsa cluster status`, and run " +
              "`balsa leader transfer --to NODE`",
          );
        }
        chosen.add(node);
      } else {
        const node = this.#nodes.find(({ name }) => name === selector);
        const names = this.#nodes.map(({ name }) => name).join(", ");
        if (node === undefined) {
          throw refusal(
            `there is no node "${selector}" in this Procfile`,
            `nodes: ${names}; or leader, or all`,
          );
        }
        chosen.add(node);
      }
    }
    return [...chosen];
  }

  /**
   * Whether a node serves clients although its output is redirected, so that it must be asked for
   * its role.
   */
  async #servesUnseen(): Promise<boolean> {
    for (const node of this.#nodes.filter((each) => isRunning(each) && !each.hasLogged)) {
      if ((await connectError(node.spec.listenClient)) === undefined) return true;
    }
    return false;
  }

  /** Asks the nodes for the id of a log, and for the number of partitions in its topic. */
  resolve(log: string): ReturnType<typeof askLog> {
    const { connection } = this.#supervisor;
    const endpoints = this.#supervisor.endpoints().join(",");
    return askLog({ connection, endpoints, timeout: LEADER_TIMEOUT_MS }, log);
  }

  /**
   * Returns the leader of `log`, or of the default log. It waits a while if an election is running.
   * @param checkWait throws to end that wait
   */
  async leader(log?: string, checkWait?: () => Promise<void>): Promise<Leader> {
    const logId = log === undefined ? undefined : (await this.resolve(log)).id;
    const deadline = Date.now() + LEADER_TIMEOUT_MS;
    while (Date.now() < deadline && !this.#supervisor.isStopping()) {
      const leader = await (logId === undefined ? this.#defaultLeader() : this.#askLeader(logId));
      if (leader !== undefined) return leader;
      await checkWait?.();
      await sleep(POLL_MS);
    }

    const isolated = this.#isolated().map(({ name }) => name);
    throw new Failure(
      EXIT.noQuorum,
      "NO_QUORUM",
      messageAbout(log, "no node leads at the moment"),
      isolated.length === 0
        ? "`balsa status` says why"
        : `a majority must be connected: \`balsa cluster heal\` reconnects ${isolated.join(", ")}`,
    );
  }

  /**
   * Finds the leader of the default log from what the nodes have printed. If no node's output
   * claims leadership, the leader may be a node whose output is redirected. The nodes are then
   * asked for their status, provided that one of them is a follower or has redirected output and
   * accepts clients.
   */
  async #defaultLeader(): Promise<Leader | undefined> {
    const leading = this.#nodes.filter((node) => canLead(node) && roleOf(node) === "leader");
    // A deposed leader may still claim to lead, so the node with the highest term is chosen.
    leading.sort((a, b) => b.report().term - a.report().term);
    const [node] = leading;
    if (node !== undefined) return { name: node.name, term: node.report().term, node };
    const isFollowed = this.#nodes.some((each) => roleOf(each) === "follower");
    if (!isFollowed && !(await this.#servesUnseen())) return undefined;
    const found = await this.#askLeader();
    return found?.node?.hasLogged === true ? undefined : found;
  }

  async #askLeader(logId?: LogId): Promise<Leader | undefined> {
    const found = leaderOf(await this.#askStatus(logId));
    if (found === undefined) return undefined;
    const node = this.#supervisor.nodeOf(found.nodeId);
    if (node !== undefined && !canLead(node)) return undefined;
    return { name: node?.name ?? found.nodeId, term: found.term, node };
  }
}
