import type { NodeId } from "../../../common/brand.ts";
import type { FatalError } from "../../../common/errors.ts";
import { DEFAULT_LOG, type LogId, type LogRef } from "../../../common/log-id.ts";
import { type Membership, membersOf } from "../../../common/membership.ts";
import type { FailpointHit } from "../../../common/failpoints.ts";
import { exactName, type PartitionName } from "../../../common/partition-name.ts";
import { type Random, randomInteger, seededRandom } from "../../../common/platform.ts";
import type { TraceEvent, TraceFacts } from "../../../common/trace.ts";
import { InvariantChecker } from "../checkers/invariants.ts";
import { NodeMetrics } from "../../../replica/observers/metrics/metrics.ts";
import { LogNode } from "../../../node/node.ts";
import { NodeService } from "../../../service/handlers.ts";
import { inflatingFileSystem } from "../../../storage/compression/inflating-file-system.ts";
import type { ClientProcess } from "../calls/client-process.ts";
import type { Listener } from "../calls/connection.ts";
import { SimCallNetwork } from "../calls/network.ts";
import { type BoundarySide, type CrashPolicy, SimDisk } from "../disk/index.ts";
import { PauseObserver } from "../observations/pause-observer.ts";
import { DiskMarkModel } from "../observations/disk-mark-model.ts";
import { SimulatedEncryption } from "./encryption.ts";
import { type SimHost, SimProcess } from "./host.ts";
import { SimNetwork } from "../network/network.ts";
import { nodeOptions, type SimulationOptions } from "../options.ts";
import type { FaultName } from "../observations/fault-kinds.ts";
import type { CatalogueChange } from "../observations/history.ts";
import { rolesText } from "../observations/named-logs-record.ts";
import type { MisdirectedCall } from "../observations/programs-record.ts";
import type { SetupKind } from "../setup/kinds.ts";
import { SimRemoteStore } from "./remote-store.ts";
import { type LogWatcher, SimLog } from "./sim-log.ts";
import { SimTransport } from "../network/transport.ts";
import { stepByStep, VirtualTime } from "../virtual-time.ts";
import type { NodeDependencies } from "../../../node/node-dependencies.ts";

/** An observer of a simulation and its default log. It must not change anything. */
export interface Watcher extends LogWatcher {
  /** Called when the first node has created a named log. */
  logCreated?(log: SimLog): void;
  started?(host: SimHost): void;
  /** Called just before a process ends, while the host is still unchanged. */
  ending?(host: SimHost, how: StopCause): void;
  /** Called when a process is about to end just before or after the disk operation `label`. */
  crashing?(host: SimHost, side: BoundarySide, label: string): void;
  /** Called when an injected fault has done what its kind is named for. */
  hit?(kind: FaultName): void;
  /** Called after wall clocks were shifted. */
  clocksShifted?(): void;
  /** Called after a host whose process is down got an empty disk. */
  wiped?(host: SimHost): void;
  /** Called before each step of the cluster's setup, while all members run and none is changing. */
  beforeSetupStep?(): void;
}

export type StopCause = "kill" | "power loss" | "halt";

/** Something that the simulation did to one host, or to all. */
interface Intervention {
  readonly time: number;
  /** The name of the intervention, such as `power loss`, `wiped` or `process started`. */
  readonly world: string;
  readonly node?: NodeId | undefined;
  readonly facts?: TraceFacts | undefined;
}

export type SimulationEvent = TraceEvent | Intervention;
/** `runUntil` checks its condition at this interval: a check may cost more than an event. */
const CHECK_EVERY_MS = 5;

/** Production nodes with simulated time, disks and network. A seed always gives the same run. */
export class Simulation {
  readonly time: VirtualTime;
  readonly random: Random;
  /** The network between the nodes. */
  readonly network: SimNetwork;
  /** The network from clients to the nodes. */
  readonly calls: SimCallNetwork;
  /** The running programs that faults may hit. */
  readonly programs = new Set<ClientProcess>();
  readonly pauses = new PauseObserver();
  readonly diskMarks: DiskMarkModel;
  readonly misdirected: MisdirectedCall[] = [];
  /** Undefined if old segments stay on the nodes. */
  readonly remoteStore: SimRemoteStore | undefined;
  /** Everything that happened, in order: events of the nodes and of the simulation. */
  readonly events: SimulationEvent[] = [];
  /** The events of the nodes and their default log, without those of named logs. */
  readonly trace: TraceEvent[] = [];
  readonly watchers: Watcher[] = [];
  readonly defaultLog = new SimLog(DEFAULT_LOG, this.watchers);
  /** Every named log that a node has ever created, including deleted logs. */
  readonly namedLogs = new Map<LogId, SimLog>();
  /** Every request to create or delete a log. */
  readonly catalogueChanges: CatalogueChange[] = [];
  /** What has really happened to the cluster before the faults. */
  readonly setup = new Set<SetupKind>();
  readonly options: SimulationOptions;
  readonly seed: number;
  /** Undefined if records are not encrypted. */
  readonly encryption: SimulatedEncryption | undefined;
  /** Wraps every crash policy, so that an observer sees the fate of unsynced writes. */
  wrapPolicy: (policy: CrashPolicy) => CrashPolicy = (policy) => policy;
  /**
   * The hook for failpoints. A simulated process calls this hook only if the hook was set before
   * the process started.
   */
  atMoment: ((host: SimHost, hit: FailpointHit) => void) | undefined;
  readonly #hosts: SimHost[];
  readonly #randoms = new Map<NodeId, Random>();
  #clusterId: string | undefined;

  /** @param time Pass the time of another simulation to run a second cluster beside it. */
  constructor(seed: number, options: SimulationOptions, time = new VirtualTime()) {
    this.time = time;
    this.options = options;
    this.seed = seed;
    this.encryption =
      options.encryption === true ? new SimulatedEncryption(options.setup) : undefined;
    this.random = seededRandom(seed);

    this.network = new SimNetwork(this.time, this.fork(), options.network);
    this.diskMarks = new DiskMarkModel(this);
    const delays = seededRandom(seed ^ 0x0ca1_15);
    this.calls = new SimCallNetwork(
      this.time,
      delays,
      this.network.limits.callWindowBytes,
      (address) => this.listenerAt(address),
    );
    if (options.remoteStorage === true) {
      this.remoteStore = new SimRemoteStore(this.time, this.fork());
    }

    const names = options.nodeIds ?? Array.from({ length: options.nodes }, (_, i) => `n${i + 1}`);
    const founders = names.slice(
      0,
      options.setup?.includes("grown") === true ? 1 : options.founders,
    );
    this.defaultLog.foundedBy(founders);
    this.#hosts = names.map((nodeId) => this.#createHost(nodeId));
    for (const host of this.hosts) host.joins = host.retired = !founders.includes(host.nodeId);
  }

  get hosts(): readonly SimHost[] {
    return this.#hosts;
  }

  /** Adds a machine whose node joins the existing cluster. */
  addHost(nodeId: NodeId): SimHost {
    const host = this.#createHost(nodeId);
    host.joins = true;
    this.#hosts.push(host);
    return host;
  }

  /** Takes away the machine of a node that has left, so that no fault is wasted on it. */
  removeHost(host: SimHost): void {
    this.#hosts.splice(this.#hosts.indexOf(host), 1);
  }

  /** True if faults change the members, or the last change of the setup may still be under way. */
  get mayChangeMembers(): boolean {
    return this.options.founders !== undefined || this.options.setup !== undefined;
  }

  /** Undefined until the cluster has had a leader. */
  get clusterId(): string | undefined {
    this.#clusterId ??= this.hosts
      .find(({ node }) => node?.defaultLog.healthy)
      ?.node?.defaultLog.status().clusterId;
    return this.#clusterId;
  }

  get running(): readonly SimHost[] {
    return this.hosts.filter((host) => host.process.alive);
  }

  /** The newest members that any node knows to be committed. */
  get membership(): Membership {
    return this.defaultLog.configuration.membership;
  }

  /** The named logs that no node has deleted. */
  get liveLogs(): readonly SimLog[] {
    return [...this.namedLogs.values()].filter(({ deletedMs }) => deletedMs === undefined);
  }

  /** The default log, followed by the named logs that are not deleted. */
  get logs(): readonly SimLog[] {
    return [this.defaultLog, ...this.liveLogs];
  }

  /** The hosts of the current members. */
  get members(): readonly SimHost[] {
    const members = membersOf(this.membership);
    return this.hosts.filter(({ nodeId }) => members.has(nodeId));
  }

  /**
   * True if all nodes know the same members, no change is under way, and removed nodes have exited.
   * A removed node is excused if all members that its log names are gone too, because it cannot
   * learn of its removal.
   */
  get areMembersSettled(): boolean {
    const { index, membership } = this.defaultLog.configuration;
    const members = membersOf(membership);
    return (
      membership.outgoing === undefined &&
      this.liveLogs.every((log) => this.#hasSettledMembers(log)) &&
      this.hosts.every(({ halted, node, nodeId, retired }) => {
        const { raft } = node?.defaultLog.status() ?? {};
        const { configuration, lastIndex = 0 } = raft ?? {};
        const isNew = lastIndex === 0 || node?.waitsToBeAdded === true;
        const waits = isNew && !members.has(nodeId);
        const known = [...membersOf(configuration?.membership ?? membership)];
        const isLost = !members.has(nodeId) && !known.some((other) => members.has(other));
        const hasEnded = retired || halted !== undefined;
        return hasEnded || waits || isLost || configuration?.index === index;
      })
    );
  }

  /** True if all members are healthy, and none is still becoming a voter. */
  get isReady(): boolean {
    const hasAllVoters = ({ configuration }: SimLog): boolean => {
      const { outgoing, voters } = configuration.membership;
      return outgoing === undefined && voters.length === this.members.length;
    };
    return (
      this.members.every(({ node }) => node?.defaultLog.healthy === true) &&
      (this.options.setup === undefined || this.logs.every(hasAllVoters))
    );
  }

  /** Whether a majority of the voters runs. */
  get hasMajority(): boolean {
    const { outgoing, voters } = this.membership;
    const up = new Set(this.running.map(({ nodeId }) => nodeId));
    return [voters, outgoing ?? voters].every(
      (some) => 2 * some.filter((nodeId) => up.has(nodeId)).length > some.length,
    );
  }

  /**
   * True if a node sends messages without end. The simulation then stops, so that a check can
   * report it.
   */
  get flooded(): boolean {
    return this.network.rate.flood !== undefined;
  }

  /** Starts a process on the host's disk. If the node cannot start, `host.halted` has the error. */
  start(host: SimHost): void {
    const process = new SimProcess(this.time);
    process.processorShare = host.processorShare;
    host.process = process;
    host.halted = undefined;
    host.retired = false;

    this.record("process started", host);
    for (const watcher of this.watchers) watcher.started?.(host);

    const halt = (error: FatalError) => {
      if (process.alive) this.halt(host, error);
    };
    const { founders } = this.defaultLog;
    const others = [...membersOf(this.membership)].filter((nodeId) => nodeId !== host.nodeId);
    // Once the members have changed, those that founded the cluster may all be gone.
    const join = host.joins || this.defaultLog.configuration.index > 0 ? others : undefined;
    const options = nodeOptions(
      host.nodeId,
      founders,
      host.startsAlone === true ? undefined : join,
      this.options,
    );

    LogNode.start(options, this.#dependenciesOf(host, halt)).then(
      (node) => {
        if (!process.alive) return;
        host.node = node;
        host.service = this.#serviceOf(host, node);
      },
      (error: unknown) => halt(error as FatalError),
    );
  }

  /** Returns the node that serves calls at this address. The address of a node is its name. */
  listenerAt(address: string): Listener | undefined {
    const { process, service } = this.hosts.find(({ nodeId }) => nodeId === address) ?? {};
    if (process === undefined || service === undefined) return undefined;
    return { process, service, paused: (call) => this.pauses.begin(address, process, call) };
  }

  /** Returns true if the link between two nodes is cut in at least one direction. */
  isCut(one: NodeId, other: NodeId): boolean {
    const { links } = this.network;
    return one !== other && links.between(one, other).cuts + links.between(other, one).cuts > 0;
  }

  /** Ends the process because of a fatal error. */
  halt(host: SimHost, error: FatalError): void {
    host.halted = error;
    host.retired = error.kind === "removed";
    this.#end(host, "halt");
    host.disk.kill();
    this.record("process halted", host, { kind: error.kind, reason: error.message });
  }

  /** Ends the process as SIGKILL does. The page cache survives. */
  kill(host: SimHost): void {
    this.#end(host, "kill");
    host.disk.kill();
  }

  /** Cuts the host's power. `policy` decides whether unsynced writes are lost, kept or torn. */
  crash(host: SimHost, policy: CrashPolicy): void {
    this.#end(host, "power loss");
    host.disk.crash(this.wrapPolicy(policy));
  }

  /**
   * Pauses the process as SIGSTOP does, even in the middle of a call. Nothing reaches the network
   * or the disk until `thaw`.
   */
  freeze(host: SimHost): void {
    const { disk, process } = host;
    if (process.isFrozen) return;
    process.freeze();
    const release = disk.hold();
    process.whenThawed(release);
    process.onEnd.add(release);
    this.record("paused", host);
  }

  thaw(host: SimHost): void {
    if (!host.process.isFrozen) return;
    this.record("resumed", host);
    host.process.thaw();
  }

  /** Limits the host to a share of a CPU core. If `share` is undefined, its work takes no time. */
  throttle(host: SimHost, share: number | undefined): void {
    host.processorShare = host.process.processorShare = share;
    this.record("processor limited", host, { share });
  }

  /** Runs for `ms` of simulated time. */
  async runFor(ms: number): Promise<void> {
    await this.runUntil(() => false, ms);
  }

  /** Runs until `done`, but not longer than `maxMs`; returns whether `done` was reached. */
  async runUntil(done: () => boolean, maxMs: number): Promise<boolean> {
    const endMs = this.time.nowMs + maxMs;
    let checkAtMs = 0;
    let reached = false;
    await stepByStep(() => {
      const { nowMs } = this.time;
      if (nowMs >= checkAtMs || nowMs >= endMs) {
        reached = done();
        checkAtMs = nowMs + CHECK_EVERY_MS;
      }
      return !reached && nowMs < endMs && !this.flooded && this.time.advance();
    });
    return reached;
  }

  /**
   * Returns a separate random generator for one part of the simulation, so that its draws do not
   * affect other parts.
   */
  fork(): Random {
    return seededRandom(randomInteger(this.random, 0, 0x7fff_ffff));
  }

  /** Sets the wall clocks of `hosts`, forward or back. */
  shiftClocks(hosts: readonly SimHost[], byMs: number): void {
    for (const host of hosts) host.wallSkewMs += byMs;
    for (const watcher of this.watchers) watcher.clocksShifted?.();
  }

  /** Returns the time that the host's wall clock shows. */
  wallMs(host: SimHost): number {
    return this.time.clock(() => host.wallSkewMs).wallMs();
  }

  /** Adds an event of the simulation itself to the trace. */
  record(world: string, host?: SimHost, facts?: TraceFacts): void {
    this.events.push({ time: this.time.nowMs, world, node: host?.nodeId, facts });
  }

  #createHost(nodeId: NodeId): SimHost {
    this.#randoms.set(nodeId, this.fork());
    const host: SimHost = {
      nodeId,
      disk: new SimDisk({
        random: this.fork(),
        after: (delayMs, run) => this.time.plan(delayMs, run, host.process),
      }),
      node: undefined,
      service: undefined,
      leads: new Set(),
      process: new SimProcess(this.time, false),
      halted: undefined,
      wiped: false,
      retired: false,
      joins: false,
      wallSkewMs: randomInteger(this.random, -500, 500),
      processorShare: undefined,
    };
    return host;
  }

  /** Whether a named log has the members of the default log, and they all know it. */
  #hasSettledMembers(log: SimLog): boolean {
    const { index, membership } = log.configuration;
    const knows = (host: SimHost): boolean => {
      const { raft, voter } = log.on(host)?.status() ?? {};
      return raft?.configuration.index === index && voter === host.node?.defaultLog.status().voter;
    };
    return (
      rolesText(membership) === rolesText(this.membership) &&
      this.members.every((host) => host.halted !== undefined || knows(host))
    );
  }

  #logOf({ id, name }: LogRef): SimLog {
    if (id === DEFAULT_LOG.id) return this.defaultLog;
    const known = this.namedLogs.get(id);
    if (known !== undefined && name === exactName(known.name)) known.name = name;
    if (known !== undefined) return known;

    const log = new SimLog({ id, name });
    this.namedLogs.set(id, log);
    for (const watcher of this.watchers) watcher.logCreated?.(log);
    return log;
  }

  #observerOf(host: SimHost): NonNullable<NodeDependencies["observe"]> {
    return (unstarted, logRef) => {
      const log = this.#logOf(logRef);
      const invariants = new InvariantChecker(unstarted);
      const watchers = log.watchers.filter((watcher) => "stepped" in watcher);
      return (event, effects, after) => {
        host.process.spend("step");
        host.process.spend("effect", effects.length);
        invariants.stepped(event, effects, after);
        log.follow(after);
        for (const watcher of watchers) watcher.stepped?.(host, effects, after);
      };
    };
  }

  #end(host: SimHost, how: StopCause): void {
    for (const watcher of this.watchers) watcher.ending?.(host, how);
    if (how !== "halt") this.record(how, host);
    const { process } = host;
    process.alive = false;
    process.lostPower = how === "power loss";
    host.node = undefined;
    host.service = undefined;
    host.leads.clear();
    this.network.detach(host.nodeId);
    process.end();
  }

  #serviceOf(host: SimHost, node: LogNode): NodeService {
    const { nodeId, process } = host;
    const link = { bytesPerMs: Infinity, isCut: (other: string) => this.isCut(nodeId, other) };
    const service = new NodeService({
      node,
      version: "simulated",
      configuration: [],
      metrics: new NodeMetrics(),
      clock: this.time.clock(() => host.wallSkewMs),
      scheduler: process.scheduler,
      network: this.calls.callerOf(process, link),
    });
    if (this.options.kafka === true) service.context.kafka.address = `${nodeId}:9092`;
    return service;
  }

  #dependenciesOf(host: SimHost, halt: NodeDependencies["halt"]): NodeDependencies {
    const { nodeId, process, disk } = host;
    const random = this.#randoms.get(nodeId) ?? this.random;
    const mount = disk.mount();
    const clock = this.time.clock(() => host.wallSkewMs);
    const { atMoment } = this;

    const deps: NodeDependencies = {
      clock,
      scheduler: process.scheduler,
      random: seededRandom(randomInteger(random, 0, 0x7fff_ffff)),
      // The wrapper is used only with compression, because it reads each file's header, which takes
      // time and random draws.
      fileSystem: this.options.compression === true ? inflatingFileSystem(mount) : mount,
      remoteStore: this.remoteStore?.forNode(nodeId, process),
      transport: new SimTransport(this.network, nodeId, process, clock),
      encryption: this.encryption?.cipherOf(nodeId, this.time.nowMs),
      trace: (event) => {
        if (!process.alive) return;
        this.events.push(event);
        if (event.logId === undefined) this.trace.push(event);
        this.#logOf(logOfEvent(event)).traced(event, host);
        if (event.event === "entry.applied" && event.logId === undefined) {
          for (const log of this.liveLogs) log.noteIfDeleted(host, event.time);
        }
      },
      traceDetails: true,
      observe: this.#observerOf(host),
      observeEntries: (frames, log) => {
        for (const watcher of this.#logOf(log).watchers) watcher.created?.(frames);
      },
      observeHandshake: (sent, answer, log) => {
        this.diskMarks.answered(this.#logOf(log), host, sent, answer);
      },
      atMoment:
        atMoment && ((moment) => process.whenThawed(() => process.alive && atMoment(host, moment))),
      halt,
    };

    return this.options.deps?.(nodeId, deps) ?? deps;
  }
}

/** The events of the default log do not name their log. */
function logOfEvent({ log, logId }: TraceEvent): LogRef {
  return log === undefined || logId === undefined
    ? DEFAULT_LOG
    : { id: logId, name: log as PartitionName };
}
