import { elapsedText, formatCount } from "../../common/text/event-text.ts";
import type { TraceEvent } from "../../common/trace.ts";
import { throwIfLost } from "../../wire/answers/lost-log.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { leaderOf } from "../connection/cluster-client.ts";
import {
  type LogCommandArguments,
  logAccess,
  logFlags,
  logIdOf,
  withLog,
} from "../connection/cluster-logs.ts";
import { localNodeNames, resolveEndpoints } from "../connection/endpoints.ts";
import { requireReachable } from "../connection/reachability.ts";
import { badUsage, defineCommand } from "../command.ts";
import { EXIT, Failure } from "../failure.ts";
import { clockTime } from "../../server/log-line.ts";
import { printObject, printOfTopic, printRows } from "../output/output.ts";
import { askTraces } from "./trace.ts";
import { inEachPartition } from "../connection/each-partition.ts";

export const show = defineCommand({
  flags: logFlags,
  examples: [["leader show", "exit code 7 when no node leads"]],
  run: (all) =>
    inEachPartition(all, async (args) => {
      const endpoints = await resolveEndpoints(args.endpoints);
      await requireReachable(endpoints);
      const nodes = await args.connection.askStatus(endpoints, args.timeout, await logIdOf(args));

      const leader = leaderOf(nodes);
      if (leader === undefined) {
        throwIfLost(nodes);
        throw new Failure(
          EXIT.noQuorum,
          "NO_QUORUM",
          "no node leads",
          "see `balsa leader history`",
        );
      }

      const { nodeId, term, lastIndex, peers } = leader;
      const history = await historyOf(args);
      const now = history.find((leadership) => leadership.term === term);
      const followers = peers.map(({ nodeId: follower, matchIndex }) => {
        return { nodeId: follower, missing: Math.max(0, lastIndex - matchIndex) };
      });

      const since = now === undefined ? "" : ` since ${clockTime(now.sinceMs)}: ${now.why}`;
      const lines = followers.map(({ nodeId: follower, missing }) =>
        missing === 0
          ? `  ${follower} is up to date`
          : `  ${follower} lacks ${formatCount(missing)} of ${formatCount(lastIndex)} entries`,
      );

      const facts = { leader: nodeId, term, sinceMs: now?.sinceMs, why: now?.why, followers };
      await printObject(
        args.writeOut,
        facts,
        [`${nodeId} leads term ${term}${since}`, ...lines].join("\n"),
      );
    }),
});

export const transfer = defineCommand({
  details:
    "The follower first gets all entries. Appends wait for a moment, and do not fail. If no\n" +
    "node can take over, the old leader stays. A leader that is stopped gracefully hands\n" +
    "over by itself.",
  flags: {
    to: {
      mayBeEmpty: true,
      complete: localNodeNames,
      describe: "The next leader; default: the follower with the longest log",
    },
    ...logFlags,
  },
  examples: [
    ["leader transfer", "to any node that can take over"],
    ["leader transfer --to n2", "to n2"],
  ],
  async run(args) {
    const leader = await withLog(args, ({ admin }) => admin.transferLeadership(args.to));
    await printOfTopic(args.writeOut, leader, (one) => `${one.leaderId} leads term ${one.term}`);
  },
});

export const prefer = defineCommand({
  details:
    "The first of these nodes that can lead takes over when it has been healthy for ten\n" +
    "seconds. If it fails, any other node leads until it is back. Kept in the log, for all nodes.",
  positionals: {
    nodes: { many: true, describe: "Names of voters, the best one first" },
  },
  flags: {
    none: { type: "boolean", describe: "No node is better than the others" },
    ...logFlags,
  },
  examples: [
    ["leader prefer n2", "n2 leads whenever it can"],
    ["leader prefer n2 n1", "n2, or n1 while n2 cannot"],
    ["leader prefer --none", "the leader stays until it fails"],
  ],
  async run({ none, nodes, ...args }) {
    if (none === nodes.length > 0) {
      throw badUsage("name the nodes that should lead, or --none", "see `balsa leader prefer -h`");
    }
    await withLog(args, ({ admin }) => admin.preferLeaders(nodes));
    const text = none ? "no node is preferred" : `should lead: ${nodes.join(", else ")}`;
    await printObject(args.writeOut, { preferred: nodes }, text);
  },
});

export const history = defineCommand({
  details:
    "From the latest events that each running node remembers: 4096 of the default log, and 256\n" +
    "of a named log. After a restart of all nodes, earlier leaders are not known any more.",
  flags: logFlags,
  examples: [["leader history", "who led which term, and why it changed"]],
  run: (all) =>
    inEachPartition(all, async (args) => {
      await printRows(args.writeOut, await historyOf(args), [
        { header: "TERM", align: "right", value: ({ term }) => term },
        { header: "LEADER", value: ({ leader }) => leader },
        { header: "SINCE", value: ({ sinceMs }) => clockTime(sinceMs) },
        {
          header: "FOR",
          align: "right",
          value: ({ sinceMs, untilMs }) => elapsedText((untilMs ?? Date.now()) - sinceMs),
        },
        { header: "WHY", value: ({ why }) => why },
      ]);
    }),
});

/** A term that had a leader. Times are in milliseconds since 1970. */
export interface Leadership {
  readonly term: number;
  readonly leader: string;
  readonly sinceMs: number;
  /** The time at which the next leader took over. Undefined for the latest leader. */
  readonly untilMs: number | undefined;
  /** The reason for the election, as text for the user. */
  readonly why: string;
}

async function historyOf(args: LogCommandArguments): Promise<readonly Leadership[]> {
  const endpoints = await resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const access = await logAccess(args);
  const { originMs, events } = await askTraces(endpoints, args.timeout, access, givenLog(args));
  return leadershipsOf(events).map(({ sinceMs, untilMs, ...rest }) => ({
    ...rest,
    sinceMs: Math.round(originMs + sinceMs),
    untilMs: untilMs === undefined ? undefined : Math.round(originMs + untilMs),
  }));
}

/**
 * Finds the leaders in the events of all nodes, oldest first. A leader that has restarted does not
 * remember its election, but its followers do.
 */
export function leadershipsOf(events: readonly TraceEvent[]): readonly Leadership[] {
  const found: Leadership[] = [];
  for (const { event, node, term, time, facts } of events) {
    const followed = event === "leader.followed" ? String(facts["leaderId"]) : undefined;
    const leader = event === "election.won" ? node : followed;
    const before = found.at(-1);
    if (leader === undefined || term <= (before?.term ?? 0)) continue;
    if (before !== undefined) found.splice(-1, 1, { ...before, untilMs: time });
    const why = reasonOf(events, before, { term, leader });
    found.push({ term, leader, sinceMs: time, untilMs: undefined, why });
  }
  return found;
}

/** A follower that sees the leader's stream close campaigns within this time. */
const EARLY_MS = 100;

function reasonOf(
  events: readonly TraceEvent[],
  before: Leadership | undefined,
  { term, leader }: Pick<Leadership, "term" | "leader">,
): string {
  const of = (name: TraceEvent["event"], node: string) =>
    events.filter((event) => event.event === name && event.node === node);
  const previous = before?.leader;

  // After a leadership transfer, the events of the candidate and its voters carry this fact.
  if (events.some((event) => event.facts["transfer"] === true && event.term === term)) {
    return `${previous ?? "the leader before"} handed over`;
  }

  if (before === undefined || previous === undefined) return "the first that is remembered";
  const election = of("election.started", leader).find((event) => event.term === term);
  if (election === undefined) return `unknown: ${leader} has restarted since`;

  const during = ({ time }: TraceEvent) => time >= before.sinceMs && time <= election.time;
  if (of("disk.stalled", previous).some(during)) return `the disk of ${previous} did not answer`;
  // A leader that steps down without seeing a newer term has lost contact with the majority.
  const gaveUp = of("leader.steppedDown", previous).some(
    (event) => during(event) && event.term === before.term,
  );
  if (gaveUp) return `${previous} reached no majority`;

  const asked = of("preVote.started", leader).find(during)?.time ?? election.time;
  const closed = of("stream.closed", leader).some(
    ({ facts, time }) => facts["peer"] === previous && time <= asked && asked - time <= EARLY_MS,
  );
  return closed ? `the process or the connection of ${previous} ended` : `${previous} was silent`;
}
