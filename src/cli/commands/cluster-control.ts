import { constants } from "node:os";
import { elapsedText } from "../../common/text/event-text.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { MOMENT_NAMES, type MomentName } from "../../common/failpoints.ts";
import { nearest } from "../../common/text/nearest.ts";
import { InvalidValue, parseDurationMs } from "../../common/text/quantity.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { localNodeNames } from "../connection/endpoints.ts";
import {
  type ArgumentsOf,
  badUsage,
  defineCommand,
  integer,
  type OutputArguments,
} from "../command.ts";
import { invalidValue } from "../failure.ts";
import { clockTime, describeLine, parseLogLine } from "../../server/log-line.ts";
import { type OutputFormat, printObject, printRows, write } from "../output/output.ts";
import {
  type ControlRequest,
  findSupervisor,
  type Requester,
  requireAnswer,
} from "../supervisor/control.ts";
import { procfileFlag, readLocalCluster } from "../supervisor/local-cluster.ts";
import { readNodeLog } from "../supervisor/node-output.ts";
import { requireNoOtherTool } from "../supervisor/other-tool.ts";
import { say, sayWhileWaiting } from "../output/terminal.ts";
import { onCtrlC } from "../stop-signals.ts";

export const status = defineCommand({
  details: "The answer of the supervisor. `balsa status` asks the nodes themselves.",
  flags: procfileFlag,
  examples: [["cluster status", "state, process, role, addresses"]],
  async run({ procfile, writeOut }) {
    const { nodes, lines } = await requireAnswer(procfile, { verb: "status", nodes: [] });
    await printRows(writeOut, nodes, [
      { header: "NODE", value: ({ name }) => name },
      { header: "STATE", value: ({ state }) => state },
      { header: "PROCESS", align: "right", value: ({ process }) => process?.pid ?? "-" },
      { header: "ROLE", value: ({ role }) => (role === "unknown" ? "-" : role) },
      {
        header: "SINCE",
        align: "right",
        value: ({ sinceMs }) => elapsedText(Date.now() - sinceMs),
      },
      { header: "STARTS", align: "right", value: ({ starts }) => starts },
      { header: "CLIENTS", value: ({ client }) => client },
      { header: "PEERS", value: ({ peer }) => peer },
      {
        header: "NOTE",
        value: ({ isolated, reason }) =>
          [isolated ? "isolated" : [], reason ?? []].flat().join("; "),
      },
    ]);
    for (const failpoint of lines) say(failpoint);
  },
});

export const logs = defineCommand({
  details: "Reads node.ndjson of each data directory; -w ndjson prints the lines as they are.",
  positionals: {
    node: { many: true, complete: localNodeNames, describe: "Names of nodes; default: all" },
  },
  flags: {
    ...procfileFlag,
    count: { alias: "n", default: "50", read: integer(), describe: "How many of the last lines" },
  },
  examples: [
    ["cluster logs", "the last 50 lines of all nodes, by time"],
    ["cluster logs n2 -n 1000 -w ndjson", "the JSON lines of n2"],
  ],
  async run({ procfile, node: wanted, count, writeOut }) {
    const { processes } = await readLocalCluster(procfile);
    const known = processes.map(({ name }) => name);
    const unknown = wanted.find((name) => !known.includes(name));
    if (unknown !== undefined) {
      throw invalidValue("<node>", `there is no node "${unknown}"`, `nodes: ${known.join(", ")}`);
    }

    if ((await findSupervisor(procfile)).kind !== "running") {
      await requireNoOtherTool(procfile).catch(({ message }: Error) =>
        say(`warning: ${message}; only that tool has their new messages`),
      );
    }

    const inWords = writeOut === "table" || writeOut === "simple";
    const lines = processes
      .filter(({ name }) => wanted.length === 0 || wanted.includes(name))
      .flatMap(({ name, dataDirectory }) =>
        readNodeLog(dataDirectory).map((raw) => ({ name, raw, line: parseLogLine(raw) })),
      )
      .filter(({ line }) => !inWords || describeLine(line) !== undefined)
      .sort((a, b) => (a.line.time ?? 0) - (b.line.time ?? 0))
      .slice(-count);

    if (writeOut === "json") {
      const parsed = lines.map(({ line }) => line);
      return write(`${JSON.stringify(parsed, undefined, 2)}\n`);
    }
    const texts = lines.map(({ name, raw, line }) =>
      inWords ? `${clockTime(line.time ?? 0)} ${name} ${describeLine(line) ?? ""}\n` : `${raw}\n`,
    );
    await write(texts.join(""));
  },
});

const selectors = () => [...localNodeNames(), "leader", "all"];

const nodeFlags = {
  ...procfileFlag,
  log: { describe: "The log whose leader is meant (default: the default log)" },
} as const;

const nodePositional = {
  node: {
    many: true,
    required: true,
    complete: selectors,
    describe: "Names of nodes, or leader, or all",
  },
} as const;

const MOMENT_TIMEOUT_MS = 300_000;

const momentFlags = {
  ...nodeFlags,
  log: { describe: "The log whose leader is meant; with --at, also the only log that counts" },
  at: {
    read: parseMoment,
    complete: () => MOMENT_NAMES,
    describe: "Wait for this moment in the node, such as append.committed",
  },
  skip: { read: integer(), describe: "With --at: let the moment pass this often first" },
  timeout: { read: parseDurationMs, describe: "With --at: give up after this long (default: 5m)" },
  detach: {
    alias: "d",
    type: "boolean",
    describe: "With --at: return at once, and leave the failpoint armed",
  },
} as const;

const MOMENT_DETAILS =
  "--at needs `npm start` or `balsa cluster up --faults`. Name one node, or leader, or any for\n" +
  "the first node that gets there. Ctrl-C or --timeout disarms the failpoint. With --detach,\n" +
  "it stays armed until it fires, even if the node restarts. A node has no failpoints if\n" +
  "its line in the Procfile replaces NODE_OPTIONS. The moments are:\n" +
  MOMENT_NAMES.map((name, at) => (at % 4 === 3 ? `  ${name}\n` : `  ${name}`))
    .join("")
    .trimEnd();

function parseMoment(text: string): MomentName {
  const moment = MOMENT_NAMES.find((name) => name === text);
  if (moment !== undefined) return moment;
  const meant = nearest(text, MOMENT_NAMES);
  const guess = meant === undefined ? "" : ` did you mean ${meant}?`;
  throw new InvalidValue(
    `there is no moment "${text}";${guess} the moments are ${MOMENT_NAMES.join(", ")}`,
  );
}

/**
 * Kills or pauses nodes. With `--at`, that happens when a node reaches the named failpoint, and
 * otherwise at once.
 */
async function harm(
  request: Pick<ControlRequest, "verb" | "signal">,
  args: ArgumentsOf<typeof momentFlags & typeof nodePositional> & OutputArguments,
): Promise<void> {
  const { at: moment, detach, log, node: nodes, procfile, skip, timeout, writeOut } = args;
  const example = `\`balsa cluster ${request.verb} any --at ${moment ?? "append.committed"}\``;
  if (moment === undefined) {
    if (detach || skip !== undefined || timeout !== undefined) {
      throw badUsage("--skip, --timeout and --detach need --at", `as in ${example}`);
    }
    return control(procfile, writeOut, { ...request, nodes, log });
  }

  if (nodes.length > 1 || nodes.includes("all")) {
    throw badUsage("--at takes one node", `${example} takes the first node that gets there`);
  }
  if ((request.signal ?? "SIGKILL") !== "SIGKILL") {
    throw badUsage("--at always sends KILL", "leave out --signal");
  }

  const timeoutMs = detach ? undefined : (timeout ?? MOMENT_TIMEOUT_MS);
  const at = { moment, skip: skip ?? 0, timeoutMs };

  // Ctrl-C cancels the request instead of ending this process. The supervisor (the process that
  // runs the nodes) disarms the failpoint in both cases, but this way its answer can tell the user
  // whether the failpoint had already fired.
  const interruption = new AbortController();
  onCtrlC(() => interruption.abort());

  const answer = await requireAnswer(
    procfile,
    { ...request, nodes, log: log && givenLog({ log }), at },
    { signal: interruption.signal, progress: say },
  );
  await printObject(writeOut, answer, answer.lines.join("\n"));
}

export const kill = defineCommand({
  details: `A killed node stays down until \`balsa cluster restart\`.\n${MOMENT_DETAILS}`,
  positionals: nodePositional,
  flags: {
    ...momentFlags,
    signal: {
      default: "KILL",
      read: parseSignal,
      describe: "Signal to send: KILL, TERM, INT, or a number",
    },
  },
  examples: [
    ["cluster kill leader", "and watch the election"],
    ["cluster kill leader --log orders", "the leader of another log"],
    ["cluster kill n1 n2", "a majority: the log stops, and loses nothing"],
    ["cluster kill n3 --signal TERM", "gracefully"],
    ["cluster kill leader --at append.committed", "after a commit, before the answer"],
  ],
  ignores: [["timeout", "with", "detach"]],
  run: (args) => harm({ verb: "kill", signal: args.signal }, args),
});

function parseSignal(text: string): NodeJS.Signals {
  const name = text.toUpperCase().replace(/^(?!SIG)/, "SIG");
  for (const [known, value] of Object.entries(constants.signals)) {
    if (known === name || String(value) === text) return known as NodeJS.Signals;
  }
  throw new InvalidValue(`there is no signal "${text}"`);
}

export const pause = defineCommand({
  details: `A paused leader is replaced, and steps down when it continues.\n${MOMENT_DETAILS}`,
  positionals: nodePositional,
  flags: momentFlags,
  examples: [
    ["cluster pause n2", "one node"],
    ["cluster pause all", "every node"],
    ["cluster pause any --at election.won", "the winner of the next election"],
  ],
  ignores: [["timeout", "with", "detach"]],
  run: (args) => harm({ verb: "pause" }, args),
});

export const resume = defineCommand({
  details: "They fetch what they missed.",
  positionals: nodePositional,
  flags: nodeFlags,
  examples: [
    ["cluster resume n2", "one node"],
    ["cluster resume all", "every node"],
  ],
  run: ({ procfile, node: nodes, log, writeOut }) =>
    control(procfile, writeOut, { verb: "resume", nodes, log }),
});

export const isolate = defineCommand({
  details:
    "Needs a cluster of `npm start` or `balsa cluster up --faults`. Each named node is cut\n" +
    "off from all others until `balsa cluster heal`, even if it restarts. Clients still reach\n" +
    "it.\n\n" +
    "A cut link leads into a proxy in the supervisor, which must have started every member.\n" +
    "While a node is isolated, a rolling restart and a chaos run fail.",
  positionals: nodePositional,
  flags: nodeFlags,
  examples: [
    ["cluster isolate leader", "it steps down, and the others elect a new one"],
    ["cluster isolate leader --log orders", "the leader of another log"],
  ],
  run: ({ procfile, node: nodes, log, writeOut }) =>
    control(procfile, writeOut, { verb: "isolate", nodes, log }),
});

export const heal = defineCommand({
  details: "They fetch what they missed. Nodes that are down or paused stay so.",
  positionals: {
    node: { many: true, complete: localNodeNames, describe: "Names of nodes; default: all" },
  },
  flags: procfileFlag,
  examples: [
    ["cluster heal", "every isolated node"],
    ["cluster heal n2", "one node"],
  ],
  async run({ procfile, node: nodes, writeOut }) {
    if (nodes.includes("leader")) {
      throw invalidValue(
        "[node]",
        "an isolated node does not count as the leader",
        "`balsa cluster heal` reconnects every isolated node",
      );
    }
    await control(procfile, writeOut, { verb: "heal", nodes });
  },
});

export const restart = defineCommand({
  details:
    "A node that runs is stopped gracefully first. It is started as the Procfile says now,\n" +
    "where the line of a named node may also be new.\n" +
    "With --rolling no client notices: the next node is stopped when the others have caught up\n" +
    "and no member is changing. The leader comes last, and hands over first. Progress goes to\n" +
    "stderr. Ctrl-C ends the restart before the next node, and leaves no node down.",
  positionals: {
    node: {
      many: true,
      complete: selectors,
      describe: "Nodes, or leader, or all; default: those that are down",
    },
  },
  flags: {
    ...nodeFlags,
    rolling: {
      type: "boolean",
      describe: "All nodes, or the named ones, one after the other, under load",
    },
  },
  examples: [
    ["cluster restart", "every node that is down"],
    ["cluster restart n4", "a node whose line was added to the Procfile"],
    ["cluster restart --rolling", "every node, while clients work"],
  ],
  async run({ procfile, node: nodes, log, rolling, writeOut }) {
    const request = { verb: "restart", nodes, log, rolling } as const;
    if (rolling) return control(procfile, writeOut, request, terminalRequester());
    using _notice = sayWhileWaiting(() => "the nodes are being restarted");
    await control(procfile, writeOut, request);
  },
});

/**
 * Returns a requester that prints the progress. The first Ctrl-C asks the supervisor to stop the
 * restart, and the second one ends the process.
 */
function terminalRequester(): Requester {
  const interruption = new AbortController();

  onCtrlC(() => {
    say("stopping; a node that is being restarted is started first");
    interruption.abort();
  });

  return { signal: interruption.signal, progress: say };
}

/** Sends a request to the supervisor and prints what it did. */
async function control(
  procfile: string,
  format: OutputFormat,
  request: ControlRequest,
  requester?: Requester,
): Promise<void> {
  const wantsLeader = request.nodes.includes("leader");
  if (request.log !== undefined && !wantsLeader) {
    say("warning: --log has no effect without `leader`: a node serves all logs");
  }
  // `BALSA_LOG` is ignored here, because scripts that set it expect `leader` to mean the leader of
  // the default log. Only `--log` selects another log.
  const name = wantsLeader && request.log !== undefined ? givenLog(request) : undefined;
  const log = name === DEFAULT_LOG_NAME ? undefined : name;
  const answer = await requireAnswer(procfile, { ...request, log }, requester);
  await printObject(format, answer, answer.lines.join("\n"));
}
