import { assert } from "../../../src/common/assert.ts";
import type { NodeId } from "../../../src/common/brand.ts";
import { membersOf } from "../../../src/common/membership.ts";
import type { CoreCluster } from "./core-cluster.ts";

/** One event: its kind, its node, and a number for every other choice. */
export type Move = readonly [kind: number, node: number, choice: number];

/** Kinds of moves without corruption and full disks come first. */
export const SOUND_KINDS = 64;
export const KINDS = 72;
/** Then those with truncated logs and snapshots. */
export const KINDS_WITH_TRIMS = 82;
/** Then changes of the members. */
export const KINDS_WITH_CHANGES = 87;
/** Then new disks and corruption without regard to what the cluster can survive. */
export const KINDS_WITH_LOSSES = 96;

/**
 * Turns numbers into a schedule: packets arrive in any order, twice or never; disks sync at any
 * time, and corrupt entries; nodes crash, restart and lose streams; clients append and read;
 * leaders hand over. At the
 * end all faults are repaired.
 */
export class RandomSchedule {
  readonly #cluster: CoreCluster;
  #values = 0;
  #reads = 0;
  #wiped = false;
  #rotted = false;
  #changed = false;
  /** Whether the last copy of an entry, or a majority of the voters, may be lost. */
  #mayBeStuck = false;

  constructor(cluster: CoreCluster) {
    this.#cluster = cluster;
    cluster.startAll();
  }

  move([kind, nodeAt, choice]: Move): void {
    const cluster = this.#cluster;
    const { ids } = cluster;
    const id = ids[nodeAt % ids.length] ?? "n1";
    const other = ids[(nodeAt + 1 + (choice % (ids.length - 1))) % ids.length] ?? "n1";
    if (kind < 24) return this.#deliver(kind < 18 ? 0 : choice);
    if (kind < 26) return this.#loseOrRepeat(choice);
    if (kind < 36) return this.#sync(id);
    if (kind < 40) return void cluster.nodes.get(id)?.answerSent();
    if (kind < 42) return void cluster.nodes.get(id)?.apply();
    if (kind < 45) return this.#wakeEarliest();
    if (kind < 46) return void (cluster.nowMs += choice % 200);
    if (kind < 52) return this.#propose(choice);
    if (kind < 54) return choice % 3 === 0 ? this.#transfer(id, other) : this.#read(id);
    if (kind < 55) return this.#crash(id, choice);
    if (kind < 57) return cluster.start(id);
    if (kind < 58) return cluster.closeStream(id, other);
    if (kind < 60) return cluster.cut(id, other);
    if (kind < 62) return cluster.heal();
    if (kind < 64) return cluster.run(choice % 400);
    if (kind < 67) return this.#rot(id, choice);
    if (kind < 69) return cluster.fetches.ask(id);
    if (kind < 71) return void cluster.fetches.answer(kind < 70 ? 0 : choice);
    if (kind < 72 && choice % 5 === 0) {
      return cluster.nodes.get(id)?.step({ type: "fitnessChanged", unfitness: choice % 4 });
    }
    if (kind < 72) {
      return cluster.nodes.get(id)?.step({ type: "diskSpaceChanged", low: choice % 3 === 0 });
    }
    if (kind < 74) return this.#trim(id, choice);
    if (kind < 78) return void cluster.nodes.get(id)?.answerTransfer(choice % 4 > 0);
    if (kind < 80) return this.#repeatSnapshot();
    if (kind < 82) return this.#leaveBehind(id, choice);
    if (kind < 87) return this.#changeMembers(choice);
    if (kind < 93) return this.#runAndAsk(other, choice);
    return this.#loseData(id, choice);
  }

  /** Time passes, so that changes and elections end. Meanwhile only `peer` helps with repairs. */
  #runAndAsk(peer: NodeId, choice: number): void {
    const cluster = this.#cluster;
    cluster.run(choice % 400);
    for (const id of cluster.ids) cluster.fetches.ask(id, [peer]);
    while (cluster.fetches.answer());
  }

  /** One node or all nodes crash, and one comes back with a new disk or any entry corrupt. */
  #loseData(id: NodeId, choice: number): void {
    const cluster = this.#cluster;
    this.#mayBeStuck = true;
    for (const down of choice % 3 === 0 ? [id] : cluster.ids) cluster.crash(down);
    if (choice % 7 === 3) cluster.wipe(id);
    else cluster.rot(id, 1 + (choice % Math.max(1, cluster.disk(id).synced.length)));
    cluster.startAll();
  }

  /** Each node becomes a voter, a learner or neither. */
  #changeMembers(choice: number): void {
    const { ids } = this.#cluster;
    const kindOf = (at: number): number => Math.floor(choice / 4 ** at) % 4;
    const voters = ids.filter((_id, at) => kindOf(at) < 2);
    const learners = ids.filter((_id, at) => kindOf(at) === 2);
    this.#changed = true;
    if (voters.length > 0) this.#cluster.leader()?.change(voters, learners);
  }

  #deliver(choice: number): void {
    const { packets } = this.#cluster;
    if (packets.length > 0) this.#cluster.deliver(choice % packets.length);
    if (packets.length > 60) packets.splice(0, packets.length - 60);
  }

  #loseOrRepeat(choice: number): void {
    const { packets } = this.#cluster;
    const at = Math.floor(choice / 2) % Math.max(1, packets.length);
    const packet = packets[at];
    if (packet === undefined) return;
    if (choice % 2 === 0) packets.splice(at, 1);
    else packets.push(packet);
  }

  /** A node that was cut off for a while returns to logs that begin after its own ends. */
  #leaveBehind(id: NodeId, choice: number): void {
    const cluster = this.#cluster;
    const others = cluster.ids.filter((other) => other !== id);
    for (const other of others) {
      cluster.cut(id, other);
      cluster.cut(other, id);
    }
    this.#propose(choice);
    cluster.run(choice % 500);
    this.#propose(choice);
    cluster.run(100);
    for (const other of others) this.#trim(other, 1);
    cluster.heal();
  }

  #repeatSnapshot(): void {
    const { packets } = this.#cluster;
    const packet = packets.find(({ message }) => message.type === "InstallSnapshot");
    if (packet !== undefined) packets.push(packet);
  }

  #sync(id: NodeId): void {
    const node = this.#cluster.nodes.get(id);
    node?.syncHardState();
    node?.syncLog();
  }

  #wakeEarliest(): void {
    const node = this.#cluster.earliest();
    if (node === undefined) return;
    this.#cluster.nowMs = Math.max(this.#cluster.nowMs, node.deadlineMs);
    node.step({ type: "timedOut" });
  }

  #propose(choice: number): void {
    const values = Array.from({ length: 1 + (choice % 4) }, () => `v${++this.#values}`);
    this.#cluster.leader()?.propose(values);
  }

  #transfer(to: NodeId, other: NodeId): void {
    const leader = this.#cluster.leader();
    const wanted = leader?.nodeId === to ? other : to;
    leader?.step({ type: "transferRequested", to: wanted });
  }

  #read(id: NodeId): void {
    const node = this.#cluster.nodes.get(id);
    node?.step({ type: "readRequested", requestId: ++this.#reads });
  }

  /**
   * Everything that is applied may be truncated, also entries that a repair needs. Then a snapshot
   * must replace them: of a leader, or of a follower if the longest log has the corrupt entry.
   */
  #trim(id: NodeId, choice: number): void {
    const node = this.#cluster.nodes.get(id);
    const durable = this.#cluster.disk(id).synced.length;
    const index = Math.min(node?.applied ?? 0, durable) - (choice % 3 === 0 ? choice % 7 : 0);
    if (index > 0) node?.truncatePrefix(index);
  }

  /** Corrupts an entry, but never on so many disks that no majority could repair it. */
  #rot(id: NodeId, choice: number): void {
    const { disks } = this.#cluster;
    const disk = this.#cluster.disk(id);
    if (this.#wiped || disk.synced.length === 0) return;
    const at = disk.synced.length - 1 - (choice % Math.min(5, disk.synced.length));
    if (disk.prev.index > at) return;
    let corrupted = 1;
    for (const other of disks.values()) {
      if (other !== disk && [other.synced[at], other.entries[at]].some((e) => other.isFaulty(e))) {
        corrupted++;
      }
    }
    if (corrupted > (disks.size - 1) / 2) return;
    this.#rotted = true;
    this.#cluster.rot(id, at + 1);
  }

  #crash(id: NodeId, choice: number): void {
    const cluster = this.#cluster;
    const mayWipe = !this.#wiped && !this.#rotted;
    if (choice % 40 === 39 && mayWipe && cluster.mayWipe) {
      this.#wiped = true;
      cluster.wipe(id);
    } else cluster.crash(id);
    if (choice % 3 > 0) for (const node of cluster.ids) cluster.closeStream(node, id);
    if (choice % 2 === 0) cluster.start(id);
  }

  /**
   * Faults end: a leader must be elected, accept an append and replicate it to all (liveness). A
   * cluster that may have lost too much must only stay safe.
   */
  heal(): void {
    const cluster = this.#cluster;
    cluster.heal();
    cluster.startAll();
    cluster.repairsItself = true;
    for (const node of cluster.nodes.values()) node.step({ type: "diskSpaceChanged", low: false });
    cluster.run(2_000);
    if (this.#mayBeStuck || (this.#rotted && this.#changed)) return;
    const leader = cluster.elect();
    leader.propose(["last"]);
    cluster.run(2_000);
    const wanted = cluster.leader()?.disk.entries;
    assert(cluster.properties.committedValues.includes("last"), "an append is committed");
    const members = membersOf(leader.status.configuration.membership);
    for (const { disk, nodeId, status } of cluster.nodes.values()) {
      if (!members.has(nodeId)) continue;
      assert(status.commitIndex === wanted?.length, "everything is committed everywhere");
      assert(disk.synced.length === wanted.length, "everything is on every disk");
    }
  }
}
