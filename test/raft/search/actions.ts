/** The actions with which a move can begin. */
import type { NodeId } from "../../../src/common/brand.ts";
import { receiveReply, replyOf } from "../support/fetches.ts";
import { namedDisk } from "../support/test-disk.ts";
import type { TestNode } from "../support/test-node.ts";
import type { Kind } from "./bounds.ts";
import type { Budget } from "./budget.ts";
import type { Input, NodeState } from "./node-states.ts";

export interface Action {
  readonly kind: Kind | "request" | "release";
  readonly inputs: readonly Input[];
  /** What happens first to the other nodes, as far as the acting node reaches them. */
  readonly before?: readonly Input[];
  /** A node that the acting node must reach. */
  readonly peer?: number;
  /** The part that each node has in a change of the members. */
  readonly parts?: readonly Part[];
}

type Part = "voter" | "learner" | "none";

/** The acting node in its cluster. */
interface Actor extends NodeState {
  readonly at: number;
  readonly nodes: readonly NodeState[];
}

export interface Cluster {
  readonly nodes: readonly NodeState[];
  /** The highest commit that any core has reported, so that a client may know of it. */
  readonly reported: number;
  readonly budget: Budget;
}

/** Everything that can happen next at the node at `at`, of the kinds that the budget allows. */
export function actionsOf(
  state: NodeState,
  at: number,
  { budget, nodes, reported }: Cluster,
): Action[] {
  const { id: stateId, node, status, transitions, view } = state;
  const actor = { id: stateId, node, status, view, transitions, at, nodes };
  const { nodeId: id } = node;
  const may = (kind: Kind): boolean => budget.allows(kind);
  const actions = status.firstFaulty === undefined ? [] : requests(actor);
  if (may("elections")) actions.push(election(actor));
  if (may("heartbeats") && status.role === "leader") {
    actions.push({ kind: "heartbeats", inputs: [heartbeat(at, id)] });
  }
  if (may("proposals") && status.ready) actions.push(proposal(actor));
  if (may("reads") && status.leaderId !== undefined) actions.push(read(actor, reported));
  if (may("transfers") && status.ready) actions.push(...transfers(actor));
  if (may("changes") && status.ready) actions.push(...changes(actor));
  actions.push(...diskActions(actor, may));
  return actions;
}

function diskActions(actor: Actor, may: (kind: Kind) => boolean): Action[] {
  const { applied, disk, nodeId: id } = actor.node;
  const actions: Action[] = [];
  const add = (kind: Kind, command: string, run: Input["run"], ...then: Input[]): void =>
    void actions.push({ kind, inputs: [input(actor.at, [command], run), ...then] });
  if (may("snapshots")) {
    for (let index = disk.prev.index + 1; index <= Math.min(applied, disk.synced.length); index++) {
      add("snapshots", `trim ${id} ${index}`, (one) => one.truncatePrefix(index));
    }
  }
  if (may("hangs")) add("hangs", `hang ${id}`, (one) => void (one.disk.hangs = true));
  if (may("recoveries") && disk.hangs) {
    add("recoveries", `unhang ${id}`, (one) => void (one.disk.hangs = false));
  }
  if (may("crashes")) actions.push({ kind: "crashes", inputs: [restart(actor, `crash ${id}`)] });
  if (may("restarts") && !disk.hangs) {
    add("restarts", `save-commit ${id}`, (one) => one.saveCommit(), restart(actor, `crash ${id}`));
  }
  if (may("newDisks")) actions.push(newDisk(actor));
  if (may("corruptions")) actions.push(...corruptions(actor));
  return actions;
}

function input(
  at: number,
  commands: readonly string[],
  run: Input["run"],
  key = commands[0] ?? "",
): Input {
  return { at, key, commands, run };
}

function expire(at: number, id: NodeId): Input {
  return input(at, [`expire ${id}`], (node) => node.expire());
}

function heartbeat(at: number, id: NodeId): Input {
  return input(at, [`heartbeat ${id}`], (node) => node.step({ type: "timedOut", early: true }));
}

/** The node campaigns, after it and the nodes that it reaches have given up on their leader. */
function election({ at, nodes, status }: Actor): Action {
  const before = nodes.flatMap(({ status: { leaderId: peer, nodeId } }, other) => {
    if (peer === nodeId) return [expire(other, nodeId)];
    if (peer === undefined || other === at) return [];
    const close = (node: TestNode): void => node.step({ type: "streamClosed", peer });
    return [input(other, [`close ${nodeId} ${peer}`], close)];
  });
  return { kind: "elections", before, inputs: [expire(at, status.nodeId)] };
}

function proposal({ at, node: { nodeId } }: Actor): Action {
  return {
    kind: "proposals",
    inputs: [input(at, [`propose ${nodeId}`], (node) => node.propose(["v"]))],
  };
}

function read({ at, node: { nodeId, readFloors } }: Actor, floor: number): Action {
  const commands = [`read ${nodeId} ${readFloors.length}`];
  return {
    kind: "reads",
    inputs: [input(at, commands, (node) => node.read(floor), `read ${floor}`)],
  };
}

function transfers({ at, nodes, status }: Actor): Action[] {
  return nodes.flatMap(({ view: { nodeId: to } }, peer): Action[] => {
    const run = (node: TestNode): void => node.step({ type: "transferRequested", to });
    const inputs = [input(at, [`transfer ${status.nodeId} ${to}`], run)];
    return peer === at ? [] : [{ kind: "transfers", inputs, peer }];
  });
}

/** One node gets another part, a node replaces a voter, or a learner's new disk is recorded. */
function changes({ at, nodes, status }: Actor): Action[] {
  const { membership } = status.configuration;
  const ids = nodes.map(({ view }) => view.nodeId);
  const present = ids.map((id): Part => {
    if (membership.voters.includes(id)) return "voter";
    return membership.learners?.includes(id) === true ? "learner" : "none";
  });
  const isKnown = nodes.map(
    ({ view }, one) =>
      present[one] !== "none" && view.diskId === namedDisk(membership, view.nodeId),
  );
  const wanted: Part[][] = [];
  for (const one of nodes.keys()) {
    for (const part of ["voter", "learner", "none"] as const) {
      if (part !== present[one]) wanted.push(present.with(one, part));
    }
    if (present[one] === "voter") continue;
    for (const [other, part] of present.entries()) {
      if (part === "voter") wanted.push(present.with(one, "voter").with(other, "none"));
    }
    if (present[one] === "learner" && !isKnown[one]) wanted.push(present);
  }
  return wanted
    .filter((parts) => parts.includes("voter"))
    .map((parts) => {
      const voters = ids.filter((_, one) => parts[one] === "voter");
      const learners = ids.filter((_, one) => parts[one] === "learner");
      const command = ["change", status.nodeId, ...voters, ...learners.map((id) => `+${id}`)].join(
        " ",
      );
      const inputs = [input(at, [command], (node) => node.change(voters, learners))];
      // A leader first contacts a new disk with its next heartbeat.
      const addsDisk = parts.some((part, one) => part !== "none" && !isKnown[one]);
      if (addsDisk) inputs.push(heartbeat(at, status.nodeId));
      return { kind: "changes", inputs, parts };
    });
}

/** `command` ends the process, and `whileDown` does to the disk what that command does. */
function restart(
  { at, node: { disk, nodeId } }: Actor,
  command: string,
  whileDown?: Input["run"],
): Input {
  const commands = [command, ...(disk.hangs ? [`unhang ${nodeId}`] : []), `start ${nodeId}`];
  return input(at, commands, (node) => {
    whileDown?.(node);
    node.disk.hangs = false;
    const next = node.restarted();
    next.start();
    return next;
  });
}

function newDisk(actor: Actor): Action {
  const { nodeId } = actor.view;
  const diskId = actor.node.disk.nextDiskId;
  const inputs = actor.nodes.map((_, at) =>
    at === actor.at
      ? restart(actor, `wipe ${nodeId}`, ({ disk }) => disk.wipe())
      : input(at, [], (node) => node.meet(nodeId, diskId), `meet ${nodeId} ${diskId}`),
  );
  return { kind: "newDisks", inputs };
}

/** Any entry becomes corrupt, and the node either runs on or restarts. */
function corruptions(actor: Actor): Action[] {
  const { disk, nodeId } = actor.node;
  const crash = restart(actor, `crash ${nodeId}`);
  return disk.synced.flatMap((entry, before): Action[] => {
    if (before < disk.prev.index || entry !== disk.entries[before] || disk.isFaulty(entry)) {
      return [];
    }
    const rot = input(actor.at, [`rot ${nodeId} ${before + 1}`], (node) => {
      node.disk.rot(entry);
      node.tellFaulty();
    });
    return [[rot], [rot, crash]].map((inputs) => ({ kind: "corruptions", inputs }));
  });
}

/** The node asks any one peer for its lowest corrupt entry. */
function requests({ at, node: asker, nodes }: Actor): Action[] {
  return nodes.flatMap(({ node: asked }, peer): Action[] => {
    const reply = peer === at ? undefined : replyOf(asked, asker);
    if (reply === undefined) return [];
    const commands = [`ask ${reply.to} ${reply.peer}`, "answer"];
    const key = `${reply.peer} ${reply.possession} ${reply.term}`;
    const answer =
      reply.index <= asked.disk.prev.index
        ? input(peer, commands, (node) => node.giveSnapshot(reply.to))
        : input(at, commands, (node) => receiveReply(node, reply), key);
    return [{ kind: "request", inputs: [answer], peer }];
  });
}
