import { type NodeId, Offset } from "../../src/common/brand.ts";
import { LogError } from "../../src/common/errors.ts";
import { payloadOf } from "../../src/common/frame.ts";
import type { AppendAck } from "../../src/replica/appends/append-api.ts";
import type { LogApi } from "../../src/node/node-api.ts";
import type { LogNode } from "../../src/node/node.ts";
import { isLeader, type SimHost } from "../../src/testing/sim/cluster/host.ts";
import type { SimulationOptions } from "../../src/testing/sim/options.ts";
import { Simulation } from "../../src/testing/sim/cluster/simulation.ts";
import type { LogSettings } from "../../src/statemachine/settings.ts";
import { iterateFrames } from "../../src/wire/records/frame-records.ts";
import { decodeRecordBatch, encodeRecordBatch } from "../../src/wire/records/record-batch.ts";
import { DEFAULT_LOG, type NamedLog } from "../../src/common/log-id.ts";
import { type Membership, membersOf } from "../../src/common/membership.ts";
import { partitionsOf } from "../../src/common/partition-name.ts";
import { topicOf } from "../../src/common/topics.ts";
import type { TraceEvent } from "../../src/common/trace.ts";
import { aesCipher } from "../../src/storage/encryption/aes-gcm.ts";
import type { RemoteStore } from "../../src/storage/remote/remote-store.ts";
import { ClientProcess } from "../../src/testing/sim/calls/client-process.ts";
import type { SimRemoteStore } from "../../src/testing/sim/cluster/remote-store.ts";
import { logOn, membersIn } from "./named-logs.ts";
import { KafkaPorts } from "./kafka-ports.ts";
import type { NodeDependencies } from "../../src/node/node-dependencies.ts";

const LIMIT_MS = 60_000;

export interface ReadRecord {
  readonly offset: number;
  readonly key: string | undefined;
  readonly value: string | undefined;
}

/** The simulator's options turn on features such as `remoteStorage` and `compression`. */
export interface ClusterOptions extends Partial<SimulationOptions> {
  /** The keys of every node, for the production cipher. */
  readonly encryptionKeys?: readonly Uint8Array[];
}

/**
 * Three simulated nodes with small segments, and what a test does to them. In place of a log,
 * `undefined` is the default log.
 */
export class SmallCluster {
  readonly simulation: Simulation;
  readonly kafka = new KafkaPorts(this);
  /** The keys that a node gets at its next start, in place of the option. */
  readonly keys = new Map<string, readonly Uint8Array[]>();
  /** The store that a node gets at its next start, in place of the shared one. */
  readonly stores = new Map<string, RemoteStore | undefined>();

  constructor(seed: number, settings: Partial<LogSettings> = {}, given: ClusterOptions = {}) {
    const { encryptionKeys = [], ...options } = given;
    const deps = (nodeId: NodeId, usual: NodeDependencies): NodeDependencies => {
      const keys = this.keys.get(nodeId) ?? encryptionKeys;
      const own = {
        ...usual,
        ...(keys.length > 0 && { encryption: aesCipher(keys) }),
        ...(this.stores.has(nodeId) && { remoteStore: this.stores.get(nodeId) }),
      };
      return options.deps?.(nodeId, own) ?? own;
    };
    this.simulation = new Simulation(seed, {
      nodes: 3,
      segmentBytes: 2048,
      maxInflightMessages: 8,
      maxAppendEntriesBytes: 4096,
      maxUncommittedBytes: 1 << 20,
      settings,
      ...options,
      deps,
    });
  }

  static async started(...options: ConstructorParameters<typeof SmallCluster>) {
    return new SmallCluster(...options).start();
  }

  /** Starts every host, and waits for a leader. */
  async start(): Promise<this> {
    this.startHosts();
    await this.leader();
    return this;
  }

  /** Starts the hosts that found the cluster, and waits for a leader. */
  async startFounders(): Promise<this> {
    for (const host of this.simulation.hosts) if (!host.joins) this.simulation.start(host);
    await this.leader();
    return this;
  }

  /** Kills every running node. */
  stop(): void {
    for (const host of this.simulation.running) this.simulation.kill(host);
  }

  /** Starts a process on every host, and does not wait for it. */
  startHosts(): void {
    for (const host of this.simulation.hosts) this.simulation.start(host);
  }

  /** Cuts the links between a node and all others. */
  isolate(nodeId: string): void {
    const { hosts, network } = this.simulation;
    for (const other of hosts.map((host) => host.nodeId).filter((id) => id !== nodeId)) {
      network.cut(nodeId, other);
      network.cut(other, nodeId);
    }
  }

  /** Gives every node these keys, from its next start on. */
  giveKeys(keys: readonly Uint8Array[]): void {
    for (const { nodeId } of this.simulation.hosts) this.keys.set(nodeId, keys);
  }

  /** The store that the nodes share if the option `remoteStorage` is set. */
  get store(): SimRemoteStore {
    const { remoteStore } = this.simulation;
    if (remoteStore === undefined) throw new Error("the option remoteStorage is not set");
    return remoteStore;
  }

  /** Returns the events of this name that concern a node or its default log. */
  traced(name: string): readonly TraceEvent[] {
    return this.simulation.trace.filter(({ event }) => event === name);
  }

  /** Starts the process of a client program. */
  program(): ClientProcess {
    return new ClientProcess(this.simulation, this.simulation.fork());
  }

  get nodes(): readonly LogNode[] {
    return this.simulation.running.flatMap(({ node }) => node ?? []);
  }

  host(nodeId: string): SimHost {
    const host = this.simulation.hosts.find((one) => one.nodeId === nodeId);
    if (host === undefined) throw new Error(`no host ${nodeId}`);
    return host;
  }

  /** The node that leads and takes appends, waited for. */
  async leader(): Promise<LogNode> {
    const leading = () =>
      this.simulation.running.find((host) => isLeader(host) && host.node?.defaultLog.healthy);
    await this.until("a node leads", () => leading() !== undefined);
    return leading()?.node as LogNode;
  }

  /** Waits for the leader of the log to which `append` and `fill` write. */
  async leadingLog(): Promise<LogApi> {
    return (await this.leader()).defaultLog;
  }

  /** That log on each running node. */
  get openLogs(): readonly LogApi[] {
    return this.nodes.map((node) => node.defaultLog);
  }

  /** A running node that follows, but not `except`. */
  async follower(except?: string): Promise<SimHost> {
    const leader = await this.leader();
    const others = this.simulation.running.filter(({ nodeId }) => nodeId !== except);
    return others.find(({ nodeId }) => nodeId !== leader.nodeId) as SimHost;
  }

  async until(what: string, done: () => boolean, limitMs = LIMIT_MS): Promise<void> {
    if (await this.simulation.runUntil(done, limitMs)) return;
    const states = this.simulation.hosts.map(({ nodeId, node, halted }) => {
      const { raft, segments = [], logStartOffset } = node?.defaultLog.status() ?? {};
      const log = segments.map(({ firstIndex, state }) => `${firstIndex}${state[0]}`).join(" ");
      return (
        `${nodeId} ${halted?.message ?? ""} ${raft?.role} commit ${raft?.commitIndex} ` +
        `start ${logStartOffset} segments ${log}`
      );
    });
    throw new Error(`never: ${what}\n${states.join("\n")}`);
  }

  /** Lets the simulation run until `promise` is settled. */
  async result<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const over = promise.finally(() => (settled = true)).catch(() => undefined);
    await this.until("a promise is settled", () => settled);
    await over;
    return promise;
  }

  /** Offers one record to `log` once. */
  propose(log: LogApi, key: string, value: string | undefined): Promise<AppendAck | LogError> {
    const record = { key: Buffer.from(key), value: value && Buffer.from(value), headers: [] };
    const payload = encodeRecordBatch([{ ...record, value: record.value || undefined }]);
    return new Promise((settle) =>
      log.replica().proposals.append({ payload, recordCount: 1, producer: undefined }, settle),
    );
  }

  /** Appends one record; tries again until a leader has acknowledged it. */
  async append(key: string, value: string | undefined): Promise<AppendAck> {
    for (;;) {
      const answer = await this.result(this.propose(await this.leadingLog(), key, value));
      if (!(answer instanceof LogError)) return answer;
      await this.simulation.runFor(50);
    }
  }

  /** Starts a host again; resolves when its node takes part, or has halted. */
  async restarted(host: SimHost): Promise<LogNode> {
    this.simulation.start(host);
    await this.until(
      `${host.nodeId} takes part`,
      () => host.halted !== undefined || host.node?.defaultLog.status().raft !== undefined,
    );
    return host.node as LogNode;
  }

  /** Log start offsets of the running nodes. */
  get starts(): readonly number[] {
    return this.nodes.map((node) => node.defaultLog.status().logStartOffset);
  }

  /** `count` records of about 200 bytes: ten or so fill a segment. */
  async fill(count: number, keys = 7): Promise<void> {
    for (let i = 0; i < count; i++) await this.append(`k${i % keys}`, `${i}|${"x".repeat(100)}`);
  }

  /** Every running node has applied what the leader has committed. */
  async agreed(): Promise<void> {
    const leader = await this.leadingLog();
    await this.until("all have applied the same", () => {
      const { commitIndex = 0 } = leader.status().raft ?? {};
      return this.openLogs.every((log) => log.status().raft?.appliedIndex === commitIndex);
    });
  }

  /** Returns every record of the default log that can be read from `node`. */
  records(node: LogNode): Promise<readonly ReadRecord[]> {
    return this.recordsIn(node.defaultLog);
  }

  async recordsIn(log: LogApi): Promise<readonly ReadRecord[]> {
    const found: ReadRecord[] = [];
    let from = log.status().logStartOffset;
    for (;;) {
      const {
        run,
        nextOffset = from,
        highWatermark,
      } = await this.result(log.replica().reader.read(from, 4096, "local"));
      for (const chunk of run.chunks) {
        for (const frame of iterateFrames(chunk)) {
          if (frame.header.type !== "data") continue;
          decodeRecordBatch(payloadOf(frame)).forEach(({ key, value }, at) => {
            const offset = frame.header.baseOffset + at;
            const text = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString();
            if (offset >= from) found.push({ offset, key: text(key), value: text(value) });
          });
        }
      }

      if (nextOffset >= highWatermark) return found;
      from = Offset(nextOffset);
    }
  }

  async offsetsOf(node: LogNode): Promise<readonly number[]> {
    return (await this.records(node)).map(({ offset }) => offset);
  }

  /** Bytes of the segments' files on a host's disk. */
  logBytes(node: LogNode): number {
    return node.defaultLog.status().segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async createLog(name: string, settings: Partial<LogSettings> = {}): Promise<NamedLog> {
    return this.result((await this.leader()).catalogue.create(name, settings));
  }

  /** Creates a log, and returns only its id. */
  async create(name: string, settings: Partial<LogSettings> = {}) {
    return (await this.createLog(name, settings)).id;
  }

  async delete(log: NamedLog | string): Promise<void> {
    await this.result((await this.leader()).catalogue.delete(idOf(log)));
  }

  async leaderOf(log: NamedLog | string | undefined): Promise<LogApi> {
    const id = idOf(log);
    const leading = () =>
      this.nodes
        .map((node) => logOn(node, id))
        .find((one) => one?.status().raft?.role === "leader" && one.healthy);
    await this.until(`a node leads ${id}`, () => leading() !== undefined);
    return leading() as LogApi;
  }

  /** @returns the offset of the record */
  async appendTo(id: string, value: string): Promise<number> {
    const payload = encodeRecordBatch([{ key: undefined, value: Buffer.from(value), headers: [] }]);
    for (;;) {
      const { proposals } = (await this.leaderOf(id)).replica();
      const answer = await this.result(
        new Promise<{ offset: number } | LogError>((settle) =>
          proposals.append({ payload, recordCount: 1, producer: undefined }, settle),
        ),
      );
      if (!(answer instanceof LogError)) return answer.offset;
      if (answer.outcome === "unknown") throw answer;
      await this.simulation.runFor(50);
    }
  }

  /** Returns a node's values of a log, once it has `count` of them. */
  async valuesOn(nodeId: string, id: string, count: number) {
    const log = () => logOn(this.host(nodeId).node, id);
    await this.until(`${nodeId} has ${count}`, () => log()?.status().highWatermark === count);
    return (await this.recordsIn(log() as LogApi)).map(({ value }) => value);
  }

  async changeMembers(next: (present: Membership) => Membership) {
    const { members } = (await this.leader()).defaultLog.replica();
    await this.result(members.change(next(members.present())));
  }

  /**
   * Waits until every log of these nodes has exactly these nodes as voters, and no other members.
   */
  async untilAllVote(logs: number, ...voters: readonly string[]) {
    const isDone = (log: LogApi) => {
      const members = membersIn(log);
      const all = [...membersOf(members)];
      const allVote = members.outgoing === undefined && members.voters.length === all.length;
      return log.status().voter && allVote && same(all, voters);
    };
    await this.until(`${voters.join()} vote in all logs`, () =>
      voters.every((nodeId) => {
        const open = this.host(nodeId).node?.logs() ?? [];
        return open.length === logs && open.every(isDone);
      }),
    );
  }

  /**
   * Creates a topic, appends `records[i]` records to partition i, and returns the partitions' logs.
   */
  async topic(name: string, records: readonly number[], settings: Partial<LogSettings> = {}) {
    const { catalogue } = await this.leader();
    await this.result(catalogue.create(name, settings, { partitions: records.length }));
    const logs = partitionsOf(await this.logs(), topicOf(name));
    for (const [at, log] of logs.entries()) await this.on(log).fill(records[at] ?? 0);
    return logs as [NamedLog, NamedLog, ...NamedLog[]];
  }

  /** Returns the number of records in each named log. */
  async contents(): Promise<Record<string, number | undefined>> {
    const found: Record<string, number | undefined> = {};
    for (const log of await this.logs()) found[log.name] = (await this.counts(log))[0];
    return found;
  }

  /** Changes the retention of partition 0, and waits until the other partitions follow. */
  async retain(logs: readonly [NamedLog, ...NamedLog[]], retentionMs: number): Promise<void> {
    await this.result((await this.settingsOf(logs[0])).change({ retentionMs }));
    const has = (log: LogApi) => log.replica().settings.current()?.retentionMs === retentionMs;
    await this.until("all follow", () => logs.every((log) => this.replicas(log).every(has)));
  }

  async settingsOf(log: NamedLog) {
    return (await this.leaderOf(log)).replica().settings;
  }

  async logs(): Promise<readonly NamedLog[]> {
    return this.result((await this.leader()).catalogue.list("linearizable"));
  }

  /** The replicas of a log on the running nodes. */
  replicas(log = DEFAULT_LOG): readonly LogApi[] {
    const all = this.nodes.flatMap((node) => node.logs());
    return all.filter(({ id, recoveredReplica }) => id === log.id && recoveredReplica);
  }

  /** The same cluster, with `append`, `fill`, `agreed` and `leadingLog` working on this log. */
  on(log: NamedLog | undefined): SmallCluster {
    return Object.create(this, {
      leadingLog: { value: () => this.leaderOf(log) },
      openLogs: { get: () => this.replicas(log) },
    }) as SmallCluster;
  }

  /** How many records each running node has of a log, once all have what is committed. */
  async counts(log: NamedLog | undefined): Promise<readonly number[]> {
    await this.until("all have the log", () => this.replicas(log).length === this.nodes.length);
    await this.on(log).agreed();
    const counts: number[] = [];
    for (const one of this.replicas(log)) counts.push((await this.recordsIn(one)).length);
    return counts;
  }

  /** Adds a node with an empty disk, and waits until it votes in every log. */
  async join(nodeId: string): Promise<void> {
    const host = this.host(nodeId);
    host.disk.wipe();
    this.simulation.start(host);
    const { nodes = [], voters = [] } =
      (await this.leader()).defaultLog.status().raft?.configuration.membership ?? {};
    const added = { nodeId, peerAddress: nodeId, clientAddress: nodeId };
    await changePatiently(this, { voters, learners: [nodeId], nodes: [...nodes, added] });
    await changePatiently(this, { voters: [...voters, nodeId] });
    const leader = await this.leader();
    await this.until(`${nodeId} votes`, () => leader.logsAwaiting(nodeId).length === 0);
    await this.simulation.runFor(1000);
  }
}

/** Changes the members, and tries again while an earlier change is under way. */
async function changePatiently(cluster: SmallCluster, wanted: Membership): Promise<void> {
  for (;;) {
    const changing = (await cluster.leader()).defaultLog.replica().members.change(wanted);
    const error = await cluster.result(changing).catch((thrown: unknown) => LogError.from(thrown));
    if (error === undefined) return;
    if (error.code !== "UNAVAILABLE") throw error;
    await cluster.simulation.runFor(100);
  }
}

const idOf = (log: NamedLog | string = DEFAULT_LOG) => (typeof log === "string" ? log : log.id);

const same = (some: readonly string[], others: readonly string[]) =>
  some.toSorted().join() === others.toSorted().join();
