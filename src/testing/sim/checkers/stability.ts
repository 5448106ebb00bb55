import type { NodeId } from "../../../common/brand.ts";
import type { TraceEvent } from "../../../common/trace.ts";
import type { Fault, Recovery, Refusal, RunRecord } from "../observations/history.ts";
import { defineCheck, type Findings } from "./check.ts";
import { factOf } from "./cluster-logs.ts";
import { isExempt } from "./exemptions.ts";
import { leaderships } from "./leaders.ts";
import { isMajority, memberChanges, type MembersSince } from "./members.ts";

/** A leader without a majority must step down within this many election timeouts. */
const STEP_DOWN_TIMEOUTS = 2;
/**
 * For `forMs` after a node was paused or short of CPU time, the node may take `factor` times as
 * long as usual to step down as leader.
 */
const AFTER_DELAY = { forMs: 5000, factor: 4 };
/** A one-way cut counts as lasting after this many election timeouts. */
const LASTING_TIMEOUTS = 20;
/** After this many election timeouts, a leader has connections to all nodes that it can reach. */
const HEARD_TIMEOUTS = 3;
/** During a lasting cut, the cluster may take this many election timeouts to elect a leader. */
const SETTLE_TIMEOUTS = 10;
/** A leader that every majority needs may wait this long for its disk. */
const IRREPLACEABLE_MS = 60_000;
/** A step of the setup stops one node of a healthy cluster. */
const ELECTIONS_PER_SETUP_STEP = 2;

export const stability = defineCheck({
  name: "stability",
  id: "K19 stability",
  sentence:
    "A leader without a quorum or a working disk steps down within two election timeouts, or " +
    "eight just after its own delay. A fault causes few elections, none begins while a majority " +
    "hears the leader, and a lasting one-way cut does not stop a majority of connected nodes.",
  skips: (record) => [
    record.faults === undefined && "no faults are noted",
    record.timing === undefined && "the election timeout is not noted",
    record.timing?.electionsPerFault === undefined && "no limit of elections a fault is set",
    record.trace.length === 0 && "there is no trace",
    lastingCuts(record).length === 0 && "no one-way cut lasted long enough to be judged",
  ],
  check(record, found) {
    checkStepDowns(record, found);
    const { timing } = record;
    if (timing !== undefined) {
      checkStuckLeaders(record, STEP_DOWN_TIMEOUTS * timing.electionTimeoutMs, found);
    }
    checkElections(record, found);
    checkProgress(record, found);
    checkNeedless(record, found);
  },
});

function checkStepDowns(record: RunRecord, found: Findings): void {
  const { faults, timing, trace } = record;
  if (faults === undefined || timing === undefined) return;

  const usualMs = STEP_DOWN_TIMEOUTS * timing.electionTimeoutMs;
  const voters = new VotersByTime(record);
  const time = stretches(faults, endOfRun(record), voters.changedMs);

  for (const { node, term, fromMs, untilMs } of leaderships(trace)) {
    let alone: number | undefined;
    for (const stretch of time) {
      if (stretch.untilMs <= fromMs) continue;
      if (stretch.fromMs >= untilMs) break;

      const lacksQuorum = !voters.hearEachOther(node, stretch);
      // A paused process cannot step down, and late answers count when they arrive.
      const exempt = isStopped(node, stretch) || stretch.faults.some(({ hinders }) => hinders);
      alone = !lacksQuorum || exempt ? undefined : alone;
      if (!lacksQuorum || exempt) continue;

      alone ??= Math.max(fromMs, stretch.fromMs);
      const aloneMs = Math.min(untilMs, stretch.untilMs) - alone;
      const dueMs = wasDelayed(node, faults, alone) ? AFTER_DELAY.factor * usualMs : usualMs;
      if (aloneMs <= dueMs) continue;

      found.add(`${node} leads term ${term} for more than ${dueMs} ms without reaching a quorum`, {
        term,
        timeMs: alone,
        nodes: [node],
      });
      break;
    }
  }
}

/** Whether the node was paused or short of CPU time shortly before `atMs`. */
function wasDelayed(node: NodeId, faults: readonly Fault[], atMs: number): boolean {
  const recent = faults.filter(
    ({ untilMs = Infinity }) => untilMs <= atMs && atMs - untilMs < AFTER_DELAY.forMs,
  );
  return isExempt(recent, "late step-down", node, atMs);
}

/** Checks the number of elections, including elections without a winner (thesis 9.6). */
function checkElections({ faults, timing, trace }: RunRecord, found: Findings): void {
  const each = timing?.electionsPerFault;
  if (faults === undefined || each === undefined) return;
  const steps = faults.filter(({ kind }) => kind === "past").length;
  const allowed = each * (faults.length - steps + 1) + ELECTIONS_PER_SETUP_STEP * steps;
  for (const what of ["won", "started"] as const) {
    const count = trace.filter(({ event }) => event === `election.${what}`).length;
    if (count <= allowed) continue;
    const limit = `at most ${allowed} may be`;
    found.add(`${count} elections are ${what}, with ${faults.length} faults; ${limit}`);
  }
}

function checkProgress(record: RunRecord, found: Findings): void {
  const { timing, appends } = record;
  if (timing === undefined) return;
  for (const { fromMs, untilMs, faults } of lastingCuts(record)) {
    const settledMs = fromMs + SETTLE_TIMEOUTS * timing.electionTimeoutMs;
    const tried = appends.filter(
      ({ invokedMs }) => invokedMs >= settledMs && invokedMs < untilMs - timing.electionTimeoutMs,
    );
    const through = tried.some(
      ({ outcome, settledMs: answeredMs }) =>
        outcome === "acknowledged" && (answeredMs ?? Infinity) <= untilMs,
    );
    if (tried.length === 0 || through) continue;

    const what = faults.some(isOneWay) ? "a one-way cut" : "a lasting fault";
    found.add(
      `${what} from ${fromMs} to ${untilMs} ms stops everything: none of ${tried.length} ` +
        "appends is acknowledged, though a majority can speak with each other",
      { operations: tried.slice(0, 1), timeMs: fromMs },
    );
  }
}

/** Checks that no election begins while only links are cut and a majority hears the leader. */
function checkNeedless(record: RunRecord, found: Findings): void {
  const { faults, timing, trace } = record;
  if (faults === undefined || timing === undefined) return;

  const settleMs = HEARD_TIMEOUTS * timing.electionTimeoutMs;
  const others = faults.filter(({ cut }) => cut === undefined);
  const voters = new VotersByTime(record);
  const time = stretches(faults, endOfRun(record));
  const reigns = leaderships(trace);

  for (const { event, node, term, time: atMs } of trace) {
    if (event !== "election.started") continue;
    const leader = reigns.find(
      (reign) => reign.node !== node && reign.fromMs <= atMs - settleMs && reign.untilMs >= atMs,
    );
    if (leader === undefined || term === undefined || term <= leader.term) continue;

    const sinceMs = Math.max(leader.fromMs, heardSince(leader.node, voters, time, atMs));
    const shaken =
      voters.changedMs.some((changedMs) => changedMs <= atMs && changedMs >= atMs - settleMs) ||
      others.some(
        ({ atMs: fromMs, untilMs = Infinity, mayHalt }) =>
          fromMs <= atMs && (untilMs >= atMs - settleMs || mayHalt !== undefined),
      );

    // A leader that has found itself unfit to lead, for example because its disk is slow, may hand
    // over its leadership long after the fault has ended. So its successor's election is exempt.
    const wasUnfit = trace.some(
      (one) =>
        one.event === "leader.unfit" &&
        one.term === leader.term &&
        one.time <= atMs &&
        one.facts["to"] === node,
    );
    if (wasUnfit || shaken || atMs - sinceMs <= settleMs) continue;

    found.add(
      `${node} stands for term ${term} at ${atMs} ms, though a majority has heard ${leader.node} ` +
        `since ${sinceMs} ms and links are all that is broken`,
      { term, timeMs: atMs, nodes: [node, leader.node] },
    );
  }
}

/**
 * Returns the time since which the leader has been connected with the same majority, in both
 * directions.
 */
function heardSince(
  leader: NodeId,
  voters: VotersByTime,
  time: readonly Stretch[],
  atMs: number,
): number {
  let sinceMs = atMs;
  const { electorates } = voters.forNode(leader, atMs);
  const nodes = electorates.flat();
  let hearing: readonly NodeId[] = nodes;
  for (const stretch of time.toReversed()) {
    if (stretch.fromMs > atMs) continue;
    const still = new Set(reaches(leader, nodes, stretch));
    hearing = hearing.filter((each) => still.has(each));
    if (!isMajority({ electorates }, (node) => hearing.includes(node))) break;
    sinceMs = stretch.fromMs;
  }
  return sinceMs;
}

/**
 * Returns the periods of lasting faults and one-way cuts in which a majority is fully connected.
 */
function lastingCuts(record: RunRecord): readonly Stretch[] {
  const { faults, timing } = record;
  if (faults === undefined || timing === undefined) return [];
  const voters = new VotersByTime(record);
  return stretches(faults, endOfRun(record)).filter(
    (stretch) =>
      stretch.untilMs - stretch.fromMs >= LASTING_TIMEOUTS * timing.electionTimeoutMs &&
      stretch.faults.some((fault) => fault.lasting === true || isOneWay(fault)) &&
      !stretch.faults.some(({ hinders }) => hinders === true) &&
      voters.during(stretch).every((nodes) => hasMajority(nodes, stretch)),
  );
}

function isOneWay({ cut = [] }: Fault): boolean {
  return cut.some(({ from, to }) => !cut.some((back) => back.from === to && back.to === from));
}

function hasMajority(nodes: readonly NodeId[], stretch: Stretch): boolean {
  const able = nodes.filter((node) => !stretch.faults.some(({ stuck }) => stuck?.includes(node)));
  const heard = new Map(able.map((node) => [node, reaches(node, able, stretch)]));
  return able.some((node) => {
    const group = [node];
    for (const other of heard.get(node) ?? []) {
      if (other !== node && group.every((member) => heard.get(member)?.includes(other) === true)) {
        group.push(other);
      }
    }
    return group.length > nodes.length / 2;
  });
}

/** A leader must be elected within this many election timeouts after the last fault. */
const LEADER_DUE_TIMEOUTS = 3;
/** A node that has just started waits this many election timeouts for a voter that is silent. */
const SILENT_VOTER_TIMEOUTS = 3;
/** Without faults, a node resumes reading a paused stream within this time. */
const LONGEST_PAUSE_MS = 10_000;

/** Whether the first winner after `sinceMs` was unfit, and so waited for the others to campaign. */
function hasHeldBack(trace: RunRecord["trace"], sinceMs: number): boolean {
  const later = trace.filter(({ time }) => time >= sinceMs);
  const won = later.find(({ event }) => event === "election.won");
  return later.some(
    ({ event, node, time }) => event === "replica.unfit" && node === won?.node && time < won.time,
  );
}

/** Whether a node has halted for good, and another has started at `sinceMs` or later. */
function startsBesideDeadNode({ faults = [], trace }: RunRecord, sinceMs: number): boolean {
  const runsAfter = (nodeId: NodeId, atMs: number): boolean =>
    trace.some(({ event, node, time }) => event === "node.ready" && node === nodeId && time > atMs);
  const isForGood = ({ atMs, kind, stopped = [] }: Fault): boolean =>
    kind === "halt" && stopped.some((nodeId) => !runsAfter(nodeId, atMs));
  return (
    faults.some(isForGood) &&
    trace.some(({ event, time }) => event === "node.started" && time >= sinceMs)
  );
}

export const liveness = defineCheck({
  name: "liveness",
  id: "K16 liveness",
  sentence:
    "After the faults the cluster elects a leader, acknowledges appends and agrees in time, " +
    "every read that reached a running node was answered, and no stream stays paused.",
  skips: ({ recovery }) =>
    recovery === undefined ? ["the run did not record how the cluster recovered"] : [],
  check(record, found) {
    const { faults = [], recovery, timing, trace } = record;
    if (recovery === undefined) return;

    const { healedMs, limitMs } = recovery;
    // Late heartbeats of the last leader keep its followers from voting.
    const lateMs = faults.map(({ untilMs = healedMs, lingersMs }) =>
      lingersMs === undefined ? 0 : untilMs + lingersMs - healedMs,
    );
    const silentMs = SILENT_VOTER_TIMEOUTS * (timing?.electionTimeoutMs ?? 0);
    const timeouts =
      LEADER_DUE_TIMEOUTS +
      (hasHeldBack(trace, healedMs) ? 1 : 0) +
      (startsBesideDeadNode(record, healedMs - silentMs) ? SILENT_VOTER_TIMEOUTS : 0);
    const leaderDueMs =
      timing === undefined
        ? limitMs
        : Math.min(limitMs, Math.max(0, ...lateMs) + timeouts * timing.electionTimeoutMs);

    for (const [what, cameMs, dueMs] of [
      ["node leads", recovery.leaderMs, leaderDueMs],
      ["append is acknowledged", recovery.acknowledgedMs, limitMs],
      ["two nodes have committed the same", recovery.equalMs, limitMs],
    ] as const) {
      if (cameMs !== undefined && cameMs - healedMs <= dueMs) continue;
      const came = cameMs === undefined ? "in the whole run" : `before ${cameMs - healedMs} ms`;
      found.add(`no ${what} within ${dueMs} ms after the faults, nor ${came}${states(recovery)}`, {
        timeMs: healedMs + dueMs,
      });
    }

    for (const request of recovery.unanswered ?? []) found.add(`${request} is never answered`, {});
    for (const { call, fromMs, nodeId, untilMs } of recovery.pauses ?? []) {
      if (untilMs - Math.max(fromMs, healedMs) > LONGEST_PAUSE_MS) {
        found.add(`${nodeId} leaves a stream of ${call} paused`, {
          timeMs: fromMs,
          nodes: [nodeId],
        });
      }
    }
    for (const file of recovery.unrepaired ?? []) {
      found.add(`${file} is still corrupt, and another node could repair it`, {});
    }
    for (const reason of recovery.unread ?? []) found.add(`cannot read the log of ${reason}`, {});
  },
});

interface Expected {
  readonly state: string;
  readonly healthy: boolean;
  readonly append: string;
  readonly reads: readonly string[];
}

/**
 * What a node must answer, by cause. A read of the whole log succeeds if the corrupt entry has no
 * readable record.
 */
const EXPECTED: Readonly<Record<Refusal["cause"], Expected>> = {
  none: { state: "reports no loss", healthy: true, append: "ok", reads: ["ok"] },
  "lost records": {
    state: "has lost an entry",
    healthy: true,
    append: "ok",
    reads: ["CORRUPT", "ok"],
  },
  "stopped log": {
    state: "is stopped by a corrupt entry",
    healthy: false,
    append: "CORRUPT",
    reads: ["CORRUPT", "ok"],
  },
  "no majority": {
    state: "has no majority",
    healthy: false,
    append: "NO_QUORUM",
    reads: ["NO_QUORUM"],
  },
};

export const refusals = defineCheck({
  name: "refusals",
  id: "K29 refusals",
  sentence:
    "After faults that the cluster cannot survive, each node refuses what it cannot do with the " +
    "documented error, does the rest, and reports its health truthfully.",
  skips: (record) => (record.refusals === undefined ? ["the run did not record refusals"] : []),
  check(record, found) {
    for (const { nodeId, cause, healthy, append, read } of record.refusals ?? []) {
      const expected = EXPECTED[cause];
      const add = (what: string) =>
        found.add(`${nodeId} ${expected.state}, but ${what}`, { nodes: [nodeId] });
      if (healthy !== expected.healthy) add(`it is ${healthy ? "healthy" : "not healthy"}`);
      if (append !== expected.append) add(`an append ends with ${append}, not ${expected.append}`);
      if (!expected.reads.includes(read)) add(`a read ends with ${read}, not ${expected.reads[0]}`);
    }
  },
});

/**
 * The longest allowed delay, as a fraction of the heartbeat interval. An operation that waits for a
 * heartbeat takes half the interval on average.
 */
const PROMPT_SHARE = 1 / 4;

export const promptness = defineCheck({
  name: "promptness",
  id: "K23 promptness",
  sentence:
    "When nothing is wrong, appends, linearizable reads and the news of a commit do not wait for " +
    "a heartbeat.",
  skips: ({ delays }) => (delays === undefined ? ["no delays were measured"] : []),
  check({ delays }, found) {
    if (delays === undefined) return;
    const { heartbeatIntervalMs, appendMs, commitMs, readMs } = delays;
    for (const [what, tookMs] of [
      ["an append", appendMs],
      ["a linearizable read", readMs],
      ["the news of a commit", commitMs],
    ] as const) {
      if (tookMs > heartbeatIntervalMs * PROMPT_SHARE) {
        found.add(
          `without faults ${what} takes ${Math.round(tookMs)} ms, and there is a heartbeat every ` +
            `${heartbeatIntervalMs} ms`,
        );
      }
    }
  },
});

function states({ states: said }: Recovery): string {
  return said === undefined ? "" : ` (${said})`;
}

/** A period in which the set of active faults does not change. */
interface Stretch {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly faults: readonly Fault[];
}

/** The voters according to each node's log, at any time of the run. */
class VotersByTime {
  /** The times at which the members changed in any node's log. */
  readonly changedMs: readonly number[];
  readonly #changes: readonly MembersSince[];
  readonly #founders: readonly NodeId[];

  constructor(record: RunRecord) {
    this.#founders = record.nodes;
    this.#changes = memberChanges(record);
    this.changedMs = this.#changes.map(({ fromMs }) => fromMs);
  }

  forNode(node: NodeId, timeMs: number): Pick<MembersSince, "electorates"> {
    const last = this.#changes.findLast((one) => one.node === node && one.fromMs <= timeMs);
    return last ?? { electorates: [this.#founders] };
  }

  /** Returns the newest groups of voters at the start of the stretch, and all that follow in it. */
  during({ fromMs, untilMs }: Stretch): readonly (readonly NodeId[])[] {
    const before = this.#changes.filter((change) => change.fromMs <= fromMs && change.index > 0);
    const newest = before.toSorted((a, b) => a.index - b.index).at(-1);
    const { index = 0, electorates = [this.#founders] } = newest ?? {};
    const later = this.#changes.filter((change) => change.index > index && change.fromMs < untilMs);
    return [...electorates, ...later.flatMap((change) => change.electorates)];
  }

  /** Whether the leader is connected with a majority. */
  hearEachOther(leader: NodeId, stretch: Stretch): boolean {
    const members = this.forNode(leader, stretch.fromMs);
    const heard = reaches(leader, members.electorates.flat(), stretch);
    return isMajority(members, (voter) => heard.includes(voter));
  }
}

/**
 * Divides the run at every beginning and end of a fault, and at `others`. A fault that delays
 * messages ends when the last of them can have arrived.
 */
function stretches(
  faults: readonly Fault[],
  endMs: number,
  others: readonly number[] = [],
): readonly Stretch[] {
  const endOf = ({ untilMs = endMs, lingersMs = 0 }: Fault) => untilMs + lingersMs;
  const edges = new Set<number>([0, endMs, ...others]);
  for (const fault of faults) edges.add(fault.atMs).add(Math.min(endOf(fault), endMs));
  const times = [...edges].sort((a, b) => a - b);

  const begins = faults.toSorted((a, b) => a.atMs - b.atMs);
  let next = 0;
  let open: Fault[] = [];
  return times.slice(0, -1).map((fromMs, at) => {
    while ((begins[next]?.atMs ?? Infinity) <= fromMs) open.push(...begins.slice(next, ++next));
    open = open.filter((fault) => endOf(fault) > fromMs);
    return { fromMs, untilMs: times[at + 1] ?? endMs, faults: [...open] };
  });
}

function isStopped(node: NodeId, { faults }: Stretch): boolean {
  return faults.some(({ stopped }) => stopped?.includes(node) === true);
}

/** Returns `node` and the running nodes with which it is connected in both directions. */
function reaches(node: NodeId, nodes: readonly NodeId[], stretch: Stretch): NodeId[] {
  if (isStopped(node, stretch)) return [];
  return nodes.filter((other) => {
    if (other === node) return true;
    const cut = stretch.faults.some((fault) =>
      fault.cut?.some(
        ({ from, to }) => (from === node && to === other) || (from === other && to === node),
      ),
    );
    return !cut && !isStopped(other, stretch);
  });
}

/** Returns the latest time in the record. */
function endOfRun({ trace, appends, faults = [] }: RunRecord): number {
  let end = trace.at(-1)?.time ?? 0;
  for (const { invokedMs, settledMs } of appends) end = Math.max(end, settledMs ?? invokedMs);
  for (const { atMs, untilMs } of faults) end = Math.max(end, untilMs ?? atMs);
  return end;
}

/** A period in which a node had unsynced entries and its disk made no progress. */
interface Stall {
  readonly node: NodeId;
  readonly fromMs: number;
  readonly untilMs: number;
}

/**
 * Checks that no node leads for long while its disk hangs. Slow disks and paused processes are
 * exempt. A leader has more time if the others could not elect a leader without it.
 */
function checkStuckLeaders(record: RunRecord, usualMs: number, found: Findings): void {
  const { faults = [], trace } = record;
  const endMs = endOfRun(record);
  const exemptions = stretches(faults, endMs);
  const led = leaderships(trace);
  const voters = new VotersByTime(record);

  for (const { node, fromMs, untilMs } of stallsOf(trace, endMs)) {
    const exempt = exemptions.some(
      (stretch) =>
        stretch.fromMs < untilMs &&
        stretch.untilMs > fromMs &&
        (isStopped(node, stretch) || stretch.faults.some(({ hinders }) => hinders === true)),
    );
    if (exempt) continue;

    for (const leadership of led) {
      if (leadership.node !== node) continue;
      const sinceMs = Math.max(fromMs, leadership.fromMs);
      const stuckMs = Math.min(untilMs, leadership.untilMs) - sinceMs;
      // Every append is a short stall, and `awaitsAdmission` searches the whole trace.
      if (stuckMs <= usualMs) continue;

      const isReplaceable = isMajority(
        voters.forNode(node, sinceMs),
        (voter) => voter !== node && !awaitsAdmission(trace, voter, node, sinceMs),
      );
      const limitMs = isReplaceable ? usualMs : IRREPLACEABLE_MS;
      const dueMs = wasDelayed(node, faults, sinceMs) ? AFTER_DELAY.factor * limitMs : limitMs;
      if (stuckMs <= dueMs) continue;

      const { term } = leadership;
      found.add(
        `${node} leads term ${term} for more than ${dueMs} ms while its disk answers nothing`,
        { term, timeMs: sinceMs, nodes: [node] },
      );
    }
  }
}

/** Whether `voter` started without its vote, and the leader's members have not changed since. */
function awaitsAdmission(
  trace: readonly TraceEvent[],
  voter: NodeId,
  leader: NodeId,
  atMs: number,
): boolean {
  const last = trace.findLast(
    ({ event, node, time }) =>
      time <= atMs &&
      ((event === "log.opened" && node === voter) ||
        (event === "members.changed" && node === leader)),
  );
  return last?.facts["mayVote"] === false;
}

function stallsOf(trace: readonly TraceEvent[], endMs: number): readonly Stall[] {
  const disks = new Map<NodeId, Disk>();
  const stalls: Stall[] = [];
  for (const event of trace) {
    const disk = disks.getOrInsertComputed(event.node, () => new Disk(event.node, stalls));
    disk.follow(event);
  }
  for (const disk of disks.values()) disk.answered(endMs);
  return stalls;
}

/** Follows the appends and syncs of one node to find the stalls of its disk. */
class Disk {
  readonly #node: NodeId;
  readonly #stalls: Stall[];
  #last = 0;
  #synced = 0;
  #sinceMs: number | undefined;

  constructor(node: NodeId, stalls: Stall[]) {
    this.#node = node;
    this.#stalls = stalls;
  }

  follow(traced: TraceEvent): void {
    const { event, time } = traced;
    if (event === "node.started") this.#last = this.#synced = 0;
    else if (event === "entry.appended") this.#last = factOf(traced, "last") ?? this.#last;
    else if (event === "log.truncated") this.#last = (factOf(traced, "from") ?? 1) - 1;
    else if (event === "disk.synced") this.#synced = factOf(traced, "index") ?? this.#synced;
    else return;
    if (event !== "entry.appended") this.answered(time);
    if (this.#last > this.#synced) this.#sinceMs ??= time;
  }

  answered(timeMs: number): void {
    if (this.#sinceMs !== undefined) {
      this.#stalls.push({ node: this.#node, fromMs: this.#sinceMs, untilMs: timeMs });
    }
    this.#sinceMs = undefined;
  }
}
