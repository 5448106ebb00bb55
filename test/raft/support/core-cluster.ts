import { assert } from "../../../src/common/assert.ts";
import type { NodeId } from "../../../src/common/brand.ts";
import type { Effect, Raft, RaftConfig, RaftEvent } from "../../../src/raft/index.ts";
import { ClusterProperties } from "./cluster-properties.ts";
import { Fetches } from "./fetches.ts";
import { raftConfig } from "./raft-config.ts";
import { TestDisk } from "./test-disk.ts";
import { type Packet, TestNode, type Simulation } from "./test-node.ts";

export interface TestClusterOptions {
  /** The first voters, if not all nodes. The others know no member until they are added. */
  readonly founders?: readonly NodeId[] | undefined;
  readonly config?: Partial<RaftConfig> | undefined;
  readonly seed?: number | undefined;
  readonly RaftClass?: typeof Raft | undefined;
  readonly checked?: boolean | undefined;
  /** A hostile peer sends messages too: the properties of the whole cluster are not checked. */
  readonly hostile?: boolean | undefined;
  readonly onSend?: (packet: Packet) => void;
  readonly onStep?: (node: TestNode, event: RaftEvent, effects: readonly Effect[]) => void;
}

/** More messages within one moment mean that two nodes answer each other without end. */
const MAX_DELIVERED = 5_000;

/**
 * Cores, disks and packets; nothing moves unless a test moves it. After each step the node is
 * checked against the core's invariants, and the cluster against Figure 3.
 */
export class CoreCluster {
  readonly ids: readonly NodeId[];
  readonly disks = new Map<NodeId, TestDisk>();
  readonly nodes = new Map<NodeId, TestNode>();
  readonly properties: ClusterProperties;
  /** In transit, oldest first. */
  packets: Packet[] = [];
  /** Packets that are delayed until a test releases them. */
  held: Packet[] = [];
  nowMs = 0;
  readonly fetches: Fetches;
  /** Whether corruption is repaired as time passes, or only when a test requests it. */
  repairsItself = false;
  readonly #options: TestClusterOptions;
  readonly #founders: readonly NodeId[];
  /** Disks are lost only where the members stay: too few of the next voters might be left. */
  readonly mayWipe: boolean;
  readonly #simulation: Simulation;
  readonly #cutLinks = new Set<string>();
  #boots = 0;

  constructor(ids: readonly NodeId[], options: TestClusterOptions = {}) {
    this.ids = ids;
    this.#options = options;
    for (const id of ids) this.disks.set(id, new TestDisk());
    this.fetches = new Fetches(this.nodes);
    const { founders = ids } = options;
    this.#founders = founders;
    this.mayWipe = options.founders === undefined && ids.length > 2;
    this.properties = new ClusterProperties(this.disks, { voters: founders });
    this.#simulation = {
      hostile: options.hostile,
      nowMs: () => this.nowMs,
      send: (packet) => {
        options.onSend?.(packet);
        if (!this.#cutLinks.has(`${packet.from}>${packet.to}`)) this.packets.push(packet);
      },
      stepped: (node, event, effects) => {
        options.onStep?.(node, event, effects);
        if (options.hostile !== true) this.properties.stepped(node, event, effects);
      },
    };
  }

  node(id: NodeId): TestNode {
    const node = this.nodes.get(id);
    assert(node !== undefined, `${id} is up`);
    return node;
  }

  disk(id: NodeId): TestDisk {
    const disk = this.disks.get(id);
    assert(disk !== undefined, `${id} has a disk`);
    return disk;
  }

  start(id: NodeId): void {
    if (this.nodes.has(id)) return;
    const { config, seed = 1, RaftClass, checked } = this.#options;
    const node = new TestNode({
      config: raftConfig(id, this.#founders.includes(id) ? this.#founders : [], config),
      peerDisks: new Map(this.ids.map((peer) => [peer, this.disk(peer).diskId])),
      disk: this.disk(id),
      simulation: this.#simulation,
      seed: seed * 1000 + this.#boots++,
      RaftClass,
      checked,
    });
    this.nodes.set(id, node);
    node.start();
  }

  startAll(): void {
    for (const id of this.ids) this.start(id);
  }

  /** Ends the process, which loses what was not synced. The others see its streams close. */
  crash(id: NodeId): void {
    if (!this.nodes.delete(id)) return;
    this.fetches.forget(id);
    this.disk(id).crash();
  }

  /** Replaces the disk: all nodes know that it does not count until a configuration names it. */
  wipe(id: NodeId): void {
    this.crash(id);
    this.disk(id).wipe();
    this.packets = this.packets.filter(({ from }) => from !== id);
    this.held = this.held.filter(({ from }) => from !== id);
    this.fetches.forget(id, "peer");
    for (const node of this.nodes.values()) node.meet(id, this.disk(id).diskId);
  }

  /** Changes the bytes of the synced entry at `index`. */
  rot(id: NodeId, index: number): void {
    const disk = this.disk(id);
    const entry = disk.synced[index - 1];
    if (index <= disk.prev.index) return;
    if (entry === undefined || entry !== disk.entries[index - 1]) return;
    disk.rot(entry);
    this.nodes.get(id)?.tellFaulty();
  }

  /** Every node with corruption asks the others for the entry, once. */
  repair(): void {
    for (const id of this.nodes.keys()) this.fetches.ask(id);
    while (this.fetches.answer());
    this.settle();
  }

  closeStream(id: NodeId, peer: NodeId): void {
    this.nodes.get(id)?.step({ type: "streamClosed", peer });
  }

  /** Drops the packets from `from` to `to`, also those in transit. */
  cut(from: NodeId, to: NodeId): void {
    this.#cutLinks.add(`${from}>${to}`);
    this.packets = this.packets.filter((packet) => packet.from !== from || packet.to !== to);
  }

  heal(): void {
    this.#cutLinks.clear();
  }

  /** Delivers the packet at `at`, if its receiver is up. */
  deliver(at: number): void {
    const [packet] = this.packets.splice(at, 1);
    if (packet !== undefined) this.nodes.get(packet.to)?.receive(packet);
  }

  /** Disks sync and packets arrive, in order, until nothing is left to do at this moment. */
  settle(): void {
    let delivered = 0;
    for (let quiet = false; !quiet;) {
      quiet = true;
      for (const node of this.nodes.values()) while (node.settle()) quiet = false;
      while (this.packets.length > 0) {
        assert(delivered++ < MAX_DELIVERED, "the cluster comes to rest");
        this.deliver(0);
        quiet = false;
      }
    }
  }

  /** Moves the clock on, settling at every deadline on the way. */
  run(durationMs: number): void {
    const untilMs = this.nowMs + durationMs;
    for (;;) {
      this.settle();
      if (this.repairsItself) this.repair();
      const next = this.earliest();
      if (next === undefined || next.deadlineMs > untilMs) break;
      this.nowMs = Math.max(this.nowMs, next.deadlineMs);
      next.step({ type: "timedOut" });
    }
    this.nowMs = untilMs;
  }

  /** The node with the earliest deadline. */
  earliest(): TestNode | undefined {
    let first: TestNode | undefined;
    for (const node of this.nodes.values()) {
      if (first === undefined || node.deadlineMs < first.deadlineMs) first = node;
    }
    return first?.deadlineMs === Number.POSITIVE_INFINITY ? undefined : first;
  }

  leader(): TestNode | undefined {
    let newest: TestNode | undefined;
    for (const node of this.nodes.values()) {
      if (node.status.role !== "leader") continue;
      if (newest === undefined || node.status.currentTerm > newest.status.currentTerm) {
        newest = node;
      }
    }
    return newest;
  }

  elect(): TestNode {
    for (let tries = 0; tries < 100; tries++) {
      this.run(100);
      const leader = this.leader();
      if (leader?.status.ready === true) return leader;
    }
    throw new Error("no leader within 100 tries");
  }
}
