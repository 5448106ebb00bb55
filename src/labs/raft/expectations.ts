// These checks demand that a student's Raft makes progress, and does not waste messages or disk
// space. Each check first heals the faults that would keep a correct Raft from passing it.
import { joinNames } from "../../common/text/event-text.ts";
import { type Cluster, leads, type Machine } from "./cluster.ts";
import { lastIndexOf } from "./node-state.ts";
import { Violation } from "./properties.ts";

const PROGRESS_MS = 15_000;
/**
 * The extra time per log entry. The slowest correct leader repairs a follower's log by only one
 * entry per heartbeat, first backwards and then forwards.
 */
const PROGRESS_MS_PER_ENTRY = 400;

const QUIET_SECONDS = 3;
/** The limit for an idle cluster allows a heartbeat and its answer every 10 ms. */
const MAX_IDLE_MESSAGES_PER_SECOND = 210;

const COPIED_COMMANDS = 40;
const MAX_COPIES = 10;

const SAVED_COMMANDS = 200;
const MAX_SAVED_BYTES = 4000;

/** Demands that a majority agrees on a leader, and that all its nodes apply a new command. */
export function expectProgress(cluster: Cluster, among: readonly string[] = cluster.ids): void {
  const machines = among.toSorted().map((id) => cluster.machine(id));
  cluster.network.isUnreliable = false;
  cluster.partition(among);
  for (const machine of machines) {
    machine.crashAfter = undefined;
    cluster.start(machine);
  }
  cluster.recorder?.tell(undefined, `From here on, nothing fails among ${namesOf(machines)}`);
  awaitAgreement(cluster, machines);
}

function awaitAgreement(cluster: Cluster, machines: readonly Machine[]): void {
  const entries = Math.max(...machines.map(({ state }) => state.log.length));
  const limitMs = PROGRESS_MS + entries * PROGRESS_MS_PER_ENTRY;
  const ledBefore = cluster.safety.ledTerm;

  let proposed = { term: 0, command: "" };
  const lacksCommand = ({ id }: Machine): boolean =>
    !cluster.stateMachines.hasApplied(id, proposed.command);
  const isDone = (): boolean => {
    const leader = machines.find(leads);
    if (leader === undefined || !machines.every((one) => accepts(one, leader))) return false;
    if (!cluster.hasLog) return true;

    const { term } = leader.state;
    // A command may be lost with its leader, so each new leader gets one.
    if (term !== proposed.term) proposed = { term, command: cluster.propose(leader) };
    return !machines.some(lacksCommand);
  };
  if (cluster.runUntil(limitMs, isDone)) return;

  const fail = (lack: string, machine: Machine | undefined): Violation => {
    const time = `${Math.floor(limitMs / 1000)} s without a fault among ${namesOf(machines)}`;
    const idle = machines.filter(({ timer }) => timer === undefined);
    const timers = idle.length === 0 ? "" : `, and no timer is set on ${namesOf(idle)}`;
    return new Violation("Progress", `After ${time}, ${lack}${timers}.`, machine?.id);
  };

  const leader = machines.find(leads);
  const behind = machines.filter(lacksCommand);
  if (leader === undefined) {
    const hasLed = proposed.term > ledBefore;
    const unstable = `no leader has stayed until a command was applied on ${namesOf(behind)}`;
    throw fail(hasLed ? unstable : "none of them leads", behind[0]);
  }

  const leading = `${leader.id} leads term ${leader.state.term}`;
  const other = machines.find((one) => !accepts(one, leader));
  if (other !== undefined) {
    const { role, term } = other.state;
    throw fail(`${leading}, but ${other.id} is a ${role} in term ${term}`, other);
  }

  const log = `has committed ${leader.state.commitIndex} of ${lastIndexOf(leader.state)} entries`;
  const lack = `"${proposed.command}" is not applied on ${namesOf(behind)}`;
  throw fail(`${leading} and ${log}, but ${lack}`, behind[0]);
}

function accepts(machine: Machine, leader: Machine): boolean {
  const { role, term } = machine.state;
  return machine === leader || (role === "follower" && term === leader.state.term);
}

function namesOf(machines: readonly Machine[]): string {
  return joinNames(machines.map(({ id }) => id));
}

/** Waits for a stable leader. A timer from before the election may still depose the first one. */
function settle(cluster: Cluster): void {
  expectProgress(cluster);
  cluster.runUntil(1000);
  awaitAgreement(cluster, cluster.machines);
}

/** Demands that an idle cluster keeps its leader, with few messages. */
export function expectQuiet(cluster: Cluster): void {
  settle(cluster);
  const { leader, machines, network, safety } = cluster;
  const { ledTerm } = safety;
  const sentBefore = network.sentMessages;
  const rival = (): Machine | undefined => machines.find(({ state }) => state.term > ledTerm);
  if (cluster.runUntil(QUIET_SECONDS * 1000, () => rival() !== undefined)) {
    const although = `although ${leader?.id} has won term ${ledTerm} and no message is lost`;
    const node = rival()?.id;
    throw new Violation("Stable Leader", `${node} begins a new term, ${although}.`, node);
  }
  const sent = network.sentMessages - sentBefore;
  const limit = MAX_IDLE_MESSAGES_PER_SECOND * QUIET_SECONDS * (machines.length - 1);
  if (sent <= limit) return;
  const message = `The idle nodes have sent ${sent} messages in ${QUIET_SECONDS} s`;
  throw new Violation("Message Limit", `${message}, and the limit is ${limit}.`, leader?.id);
}

/** Demands that a leader does not keep sending entries that its followers have. */
export function expectFewCopies(cluster: Cluster): void {
  settle(cluster);
  const { machines, network } = cluster;
  const sentBefore = network.sentEntries;
  for (let count = 0; count < COPIED_COMMANDS; count++) awaitAgreement(cluster, machines);
  const copies = (network.sentEntries - sentBefore) / COPIED_COMMANDS / (machines.length - 1);
  if (copies <= MAX_COPIES) return;
  const message =
    `Without any fault, a follower got each entry ${Math.ceil(copies)} times on average, ` +
    `and the limit is ${MAX_COPIES}.`;
  throw new Violation("Message Limit", message, cluster.leader?.id);
}

/** Demands that the saved state does not grow with the number of commands. */
export function expectSmallDisks(cluster: Cluster): void {
  expectProgress(cluster);
  for (let count = 0; count < SAVED_COMMANDS; count++) {
    awaitAgreement(cluster, cluster.machines);
    const large = cluster.machines.find(({ disk }) => disk.length > MAX_SAVED_BYTES);
    if (large === undefined) continue;
    const message =
      `${large.id} saves more than ${MAX_SAVED_BYTES} bytes, although its state machine ` +
      `has made a snapshot up to entry ${large.snapshotIndex}.`;
    throw new Violation("Disk Limit", message, large.id);
  }
}
