import type { LogIndex, NodeId, Term } from "../../../src/common/brand.ts";
import { configurationsIn, type Entry, type TestDisk } from "./test-disk.ts";
import type { TestNode } from "./test-node.ts";

/** One node's answer to another: whether it has the entry that is corrupt there. */
export interface Reply {
  readonly to: NodeId;
  readonly peer: NodeId;
  readonly index: LogIndex;
  readonly entry: Entry;
  readonly possession: "have" | "dontHave" | "haveFaulty";
  /** The peer's currentTerm on its disk when it looked. */
  readonly term: Term;
}

function possessionOf(disk: TestDisk, index: LogIndex, wanted: Entry): Reply["possession"] {
  // An entry covered by a checkpoint was committed, so it does not count as missing.
  if (index <= disk.prev.index) return "haveFaulty";
  const held = disk.entries[index - 1];
  if (held === undefined || held.term !== wanted.term) return "dontHave";
  return disk.isFaulty(held) ? "haveFaulty" : "have";
}

/** What `asked` says about the lowest corrupt entry of `asker`, if there is one. */
export function replyOf(asked: TestNode, { disk, nodeId: to }: TestNode): Reply | undefined {
  const index = disk.firstFaulty;
  const entry = index === undefined ? undefined : disk.entries[index - 1];
  if (index === undefined || entry === undefined) return undefined;
  const { currentTerm: term } = asked.disk.hardState;
  const possession = possessionOf(asked.disk, index, entry);
  return { to, peer: asked.nodeId, index, entry, possession, term };
}

/**
 * Repairs like the runtime: asks all running nodes and gets answers at once or later. A leader
 * that asks for an entry that its follower has truncated gets a snapshot instead.
 */
export class Fetches {
  readonly #nodes: ReadonlyMap<NodeId, TestNode>;
  readonly #replies: Reply[] = [];

  constructor(nodes: ReadonlyMap<NodeId, TestNode>) {
    this.#nodes = nodes;
  }

  /** Asks `peers` for the lowest corrupt entry of `to`. */
  ask(to: NodeId, peers: Iterable<NodeId> = this.#nodes.keys()): void {
    const asker = this.#nodes.get(to);
    if (asker === undefined) return;
    for (const peer of peers) {
      const asked = this.#nodes.get(peer);
      if (peer === to || asked === undefined) continue;
      const reply = replyOf(asked, asker);
      if (reply === undefined) return;
      if (reply.index <= asked.disk.prev.index) asked.giveSnapshot(to);
      this.#replies.push(reply);
    }
  }

  /** Delivers one answer, the oldest or any. @returns whether there was one. */
  answer(choice = 0): boolean {
    const at = choice % Math.max(1, this.#replies.length);
    const [reply] = this.#replies.splice(at, 1);
    if (reply === undefined) return false;
    const node = this.#nodes.get(reply.to);
    if (node !== undefined) receiveReply(node, reply);
    return true;
  }

  /** Drops the answers to a process that has ended, or those of a peer whose disk is gone. */
  forget(id: NodeId, end: "to" | "peer" = "to"): void {
    const others = this.#replies.filter((reply) => reply[end] !== id);
    this.#replies.splice(0, this.#replies.length, ...others);
  }
}

export function receiveReply(
  node: TestNode,
  { entry, index, peer, possession, term }: Reply,
): void {
  if (possession === "have" && node.disk.entries[index - 1] === entry) {
    for (const configuration of configurationsIn([entry.value], index - 1)) {
      node.step({ type: "configurationRead", ...configuration });
    }
    node.disk.repair(entry);
    node.tellFaulty();
  } else if (possession === "dontHave") {
    node.step({ type: "entryMissing", peer, term, entry: { index, term: entry.term } });
  }
}
