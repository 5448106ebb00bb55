import { listed } from "../../common/event-text.ts";
import { LogError } from "../../common/errors.ts";
import { majorityOf } from "../../common/membership.ts";
import { ageText, bytesText } from "../../runtime/config/quantity.ts";
import type { WireMember } from "../../wire/admin-messages.ts";
import type { WireNodeStatus } from "../../wire/log-messages.ts";
import {
  askStatus,
  clusterAccess,
  type ClusterArguments,
  clusterFlags,
  leaderOf,
  requireReachable,
  resolveEndpoints,
} from "../cluster-client.ts";
import { defineCommand } from "../command.ts";
import { EXIT, invalidValue, reportOf } from "../failure.ts";
import { grouped } from "../numbers.ts";
import { printRows, writeText } from "../output.ts";

export const check = defineCommand({
  details:
    "Looks at the leader, the members, their lag, disks, corruption and certificates, and\n" +
    "says what to do. Exit code 0 when all is well, 5 when not. With --stop it answers one\n" +
    "question: do the others go on without this node?\n\n" +
    "--format nagios is for Nagios, Icinga and others: one line with performance data, and exit\n" +
    "code 0 (ok), 1 (warning), 2 (critical) or 3 (unknown).",
  flags: {
    stop: { describe: "May this node be stopped? Exit code 0: yes; 5: the log would stop" },
    format: { choices: ["nagios"], describe: "Print and exit as a plugin of Nagios" },
    ...clusterFlags,
  },
  examples: [
    ["check", "is all well?"],
    ["check --stop n2 && ssh n2 systemctl stop balsa", "stop n2 only if the others go on"],
    ["check --format nagios", "as a plugin"],
  ],
  async run({ stop, format, writeOut, ...args }) {
    if (format === "nagios") {
      const { exitCode, text } = await asPlugin(() => findings(stop, args));
      process.exitCode = exitCode;
      return writeText(text);
    }
    const { found } = await findings(stop, args);
    await printRows(writeOut, found, [
      { header: "CHECK", value: ({ name }) => name },
      { header: "RESULT", value: ({ level }) => level },
      { header: "WHAT", value: sentence },
    ]);
    if (found.some(({ level }) => level !== "ok")) process.exitCode = EXIT.unhealthy;
  },
});

type Level = "ok" | "warning" | "critical" | "unknown";

interface Finding {
  readonly level: Level;
  readonly what: string;
  /** What to do; empty where all is well. */
  readonly fix: string;
}

interface NamedFinding extends Finding {
  readonly name: string;
}

/** What the checks look at. */
export interface Observed {
  readonly nodes: readonly WireNodeStatus[];
  /** Why no majority confirms the leader; absent: it does. */
  readonly unconfirmed?: LogError | undefined;
  readonly members: readonly WireMember[];
  /** The page of each node, or why there is none. */
  readonly metrics: ReadonlyMap<string, string | LogError>;
}

/** What is well in a sentence, or what is not. Without findings, the check does not apply. */
type Check = (cluster: Observed) => string | readonly Finding[];

/** More missing entries than a follower lacks for a moment under load. */
const MAX_LAG_ENTRIES = 1000;
const MIN_FREE_SHARE = 0.1;
const DAY_SECONDS = 86_400;
const EXPIRES_SOON_DAYS = 30;
const EXPIRES_NOW_DAYS = 3;

export const CHECKS: Readonly<Record<string, Check>> = {
  leader({ members, nodes, unconfirmed }) {
    const leader = leaderOf(nodes);
    const asked = leader === undefined ? nodes : [leader];
    if (asked.some(({ corruption }) => corruption?.stopsLog === true && corruption.isLost))
      return [critical("no node takes appends: an entry is corrupt", "see the check `corruption`")];
    if (leader === undefined) {
      const down = nodes.filter(isDown).map(({ nodeId }) => nodeId);
      const voters = members.filter(({ role }) => role === "voter").map(({ nodeId }) => nodeId);
      const forgot = nodes.filter(
        ({ nodeId, role }) => role === "nonVoter" && voters.includes(nodeId),
      );
      const start = down.length > 0 ? `start ${listed(down)}: ` : "";
      const fix = `${start}a majority of the voters must be up and reach each other`;
      // So many voters have lost their disks that the others can never elect a leader.
      const isLost = voters.length - forgot.length < majorityOf(voters);
      return [critical("no node leads", isLost ? RESCUE : fix)];
    }
    const leads = `${leader.nodeId} leads term ${leader.term}`;
    if (unconfirmed === undefined) return `${leads}, and a majority follows it`;
    const { code, message } = unconfirmed;
    if (code === "PERMISSION_DENIED")
      return [unknown(`${leads}; whether a majority follows it, is not known: ${message}`)];
    return [critical(`${leads}, but no majority confirms it: ${message}`, SHOW_ELECTIONS)];
  },

  members({ nodes }) {
    const leader = leaderOf(nodes)?.nodeId;
    const found = nodes.flatMap((node) => {
      const { error, leaderId, nodeId, role, waiting } = node;
      if (isDown(node))
        return warning(
          `${nodeId} does not answer: ${/ECONNREFUSED/.test(error) ? "connection refused" : error}`,
          "start it, or `balsa members replace` it if it is lost",
        );
      if (role === "waiting") return warning(`${nodeId} does not take part: ${waiting}`, SEE_LOG);
      if (role === "nonVoter")
        return warning(
          `${nodeId} does not vote: its disk is not the one that the cluster knows`,
          leader === undefined
            ? "first there must be a leader"
            : `\`balsa members replace ${nodeId}\` lets it vote when it has the log`,
        );
      if (leader !== undefined && leaderId !== leader)
        return warning(`${nodeId} does not follow ${leader}`, SHOW_ELECTIONS);
      return [];
    });
    return found.length > 0 ? found : `all ${nodes.length} are up`;
  },

  lag(cluster) {
    const late = [...lagsOf(cluster)].filter(([, lag]) => lag > MAX_LAG_ENTRIES);
    if (late.length === 0) return "no node is far behind the leader";
    return late.map(([nodeId, lag]) =>
      warning(
        `${nodeId} lacks ${grouped(lag)} entries`,
        "if `balsa status --watch` shows that LAG grows, its disk or its network is too slow",
      ),
    );
  },

  disk(cluster) {
    return ofMetrics(cluster, "every node has room on its disk", (nodeId, page) => {
      const [free = 0] = valuesIn(page, "balsa_disk_free_bytes");
      const [total = 0] = valuesIn(page, "balsa_disk_total_bytes");
      const room = `${nodeId} has ${bytesText(free)} left of ${bytesText(total)}`;
      const fix = "free some space, or keep less: `balsa config set retention.bytes=…`";
      if (valuesIn(page, "balsa_disk_low")[0] === 1)
        return [critical(`${room}, too little to take appends`, fix)];
      return free < total * MIN_FREE_SHARE ? [warning(room, fix)] : [];
    });
  },

  corruption(cluster) {
    return ofMetrics(cluster, "no entry waits for its repair", (nodeId, page) => {
      const { corruption } = cluster.nodes.find((node) => node.nodeId === nodeId) ?? {};
      if (corruption) {
        const level = corruption.isLost || corruption.stopsLog ? critical : warning;
        return [level(`${nodeId}: ${corruption.what}`, corruption.fix)];
      }
      if (valuesIn(page, "balsa_raft_damaged")[0] !== 1) return [];
      const fix = "start the other nodes: one of them has it";
      return [warning(`${nodeId} has a corrupt entry that is not repaired yet`, fix)];
    });
  },

  state(cluster) {
    const isEmbedded = (page: string | LogError) =>
      typeof page === "string" && valuesIn(page, "balsa_embedded_state_lost").length > 0;
    if (![...cluster.metrics.values()].some(isEmbedded)) return [];
    return ofMetrics(cluster, "no node has lost the state of its program", (nodeId, page) => {
      if (!isEmbedded(page))
        return [
          warning(
            `${nodeId} runs without the program: when it leads, nothing protects the state`,
            "start it by the program that the other nodes run",
          ),
        ];
      if (valuesIn(page, "balsa_embedded_state_lost")[0] === 1)
        return [critical(`${nodeId} cannot rebuild its state from the log`, LOST_STATE)];
      if (valuesIn(page, "balsa_embedded_state_endangered")[0] !== 1) return [];
      const what = `${nodeId} ignores retention and compaction, which would destroy the state`;
      return [warning(what, KEEP_ALL)];
    });
  },

  certificates(cluster) {
    return ofMetrics(cluster, "no certificate expires soon", (nodeId, page) => {
      const inDays = Math.min(...valuesIn(page, "balsa_certificate_expiry_seconds")) / DAY_SECONDS;
      if (inDays > EXPIRES_SOON_DAYS) return [];
      const when =
        inDays > 0 ? `expires in ${ageText(inDays * DAY_SECONDS * 1000)}` : "has expired";
      const level = inDays > EXPIRES_NOW_DAYS ? warning : critical;
      return [level(`the certificate of ${nodeId} ${when}`, "`balsa certs renew`")];
    });
  },
};

const RESCUE =
  "most voters run on new disks: stop them and start the old disks, or, if these are lost for " +
  "good, see `balsa rescue --help`";
const LOST_STATE =
  "restart no node, and let one lead that still has the state (`balsa leader transfer`); " +
  "if none has it, restore a backup";
const KEEP_ALL =
  "`balsa config set cleanup.policy=delete retention.ms=unlimited retention.bytes=unlimited`";
const SHOW_ELECTIONS = "`balsa trace --last 20s --event election,leader` shows what happened";
const SEE_LOG = "the log of that node says more";

/** Whether the other nodes go on when this one stops. */
export function mayStop(cluster: Observed, nodeId: string): string | readonly Finding[] {
  const { members, metrics, nodes } = cluster;
  const names = members.map((one) => one.nodeId);
  const member = members.find((one) => one.nodeId === nodeId);
  if (member === undefined)
    throw invalidValue("--stop", `there is no node "${nodeId}"`, `nodes: ${names.join(", ")}`);
  const leader = leaderOf(nodes)?.nodeId;
  if (leader === undefined)
    return [critical("the log has stopped already: no node leads", "`balsa check` says more")];
  if (members.some(({ role }) => role !== "voter" && role !== "learner"))
    return [critical("the members are changing", "ask again when `balsa members list` is quiet")];
  if (member.role === "learner") return `${nodeId} does not vote: no append waits for it`;
  const voters = members.filter(({ role }) => role === "voter").map((one) => one.nodeId);
  const others = voters.filter((one) => one !== nodeId);
  const lags = lagsOf(cluster);
  const problems = new Map<string, string>();
  for (const other of others) {
    const status = nodes.find((one) => one.nodeId === other);
    const page = metrics.get(other);
    if (status === undefined || isDown(status)) problems.set(other, "is down");
    else if (status.leaderId !== leader) problems.set(other, `does not follow ${leader}`);
    else if (status.role === "nonVoter") problems.set(other, "does not vote");
    else if ((lags.get(other) ?? 0) > MAX_LAG_ENTRIES) problems.set(other, "is far behind");
    else if (typeof page === "string" && valuesIn(page, "balsa_raft_damaged")[0] === 1)
      problems.set(other, `may need ${nodeId} to repair an entry`);
  }
  const ready = others.filter((one) => !problems.has(one));
  const needed = majorityOf(voters);
  if (ready.length >= needed) {
    const spare = ready.length - needed;
    const more = spare === 0 ? "no other voter may fail meanwhile" : `${spare} more may fail`;
    return `${listed(ready)} go on without ${nodeId}; ${more}`;
  }
  const why = [...problems].map(([other, problem]) => `${other} ${problem}`).join(", ");
  if (why === "")
    return [critical(`without ${nodeId} there is no majority`, "add voters: `balsa members add`")];
  return [critical(`the log would stop without ${nodeId}: ${why}`, "repair that first")];
}

function warning(what: string, fix: string): Finding {
  return { level: "warning", what, fix };
}

function critical(what: string, fix: string): Finding {
  return { level: "critical", what, fix };
}

function unknown(what: string): Finding {
  return { level: "unknown", what, fix: "" };
}

function isDown({ role }: WireNodeStatus): boolean {
  return role === "down";
}

/** How many entries each node that answers lacks, as the leader sees it. */
function lagsOf({ nodes }: Observed): ReadonlyMap<string, number> {
  const leader = leaderOf(nodes);
  const up = new Set(nodes.filter((node) => !isDown(node)).map(({ nodeId }) => nodeId));
  const peers = (leader?.peers ?? []).filter(({ nodeId }) => up.has(nodeId));
  return new Map(
    peers.map(({ nodeId, matchIndex }) => {
      return [nodeId, Math.max(0, (leader?.lastIndex ?? 0) - matchIndex)];
    }),
  );
}

/** Looks at the metrics of every node that answers. */
function ofMetrics(
  { metrics }: Observed,
  well: string,
  look: (nodeId: string, page: string) => readonly Finding[],
): string | readonly Finding[] {
  const found = [...metrics].flatMap(([nodeId, page]): readonly Finding[] => {
    if (typeof page === "string") return look(nodeId, page);
    return [unknown(`${nodeId} does not say: ${page.message}`)];
  });
  return found.length > 0 ? found : well;
}

/** The values of a metric in Prometheus' text, whatever their labels. */
export function valuesIn(page: string, name: string): readonly number[] {
  const lines = page.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, "gm"));
  return [...lines].map(([, value]) => Number(value));
}

interface Findings {
  readonly cluster: Observed;
  readonly found: readonly NamedFinding[];
}

async function findings(stop: string | undefined, args: ClusterArguments): Promise<Findings> {
  const cluster = await observe(args);
  const checks: readonly (readonly [string, Check])[] =
    stop === undefined ? Object.entries(CHECKS) : [["stop", (seen) => mayStop(seen, stop)]];
  const found = checks.flatMap(([name, look]): readonly NamedFinding[] => {
    const result = look(cluster);
    if (typeof result === "string") return [{ name, level: "ok", what: result, fix: "" }];
    return result.map((finding) => ({ name, ...finding }));
  });
  return { cluster, found };
}

/** Asks all nodes. One that does not answer is a finding, and no error. */
async function observe(args: ClusterArguments): Promise<Observed> {
  const endpoints = resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const nodes = await askStatus(endpoints, args.timeout);
  const { callNode } = await import("../../wire/calls.ts");
  const { adminService, logService } = await import("../../wire/protos.ts");
  const access = await clusterAccess();
  const up = nodes.filter((node) => !isDown(node));
  const leader = leaderOf(nodes);
  const asked = (leader ?? up[0])?.clientAddress ?? "";
  const pages = up.map(async ({ clientAddress, nodeId }) => {
    const method = adminService().Diagnostics;
    const page = await callNode(clientAddress, method, {}, args.timeout, access).then(
      ({ metrics }) => metrics,
      (thrown: unknown) => LogError.from(thrown),
    );
    return [nodeId, page] as const;
  });
  // Only a leader that a majority follows answers a linearizable read.
  const read = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
  const confirmed = leader && callNode(asked, logService().Offsets, read, args.timeout, access);
  const unconfirmed = confirmed?.then(
    () => undefined,
    (thrown: unknown) => LogError.from(thrown),
  );
  const { members } = await callNode(asked, adminService().Members, {}, args.timeout, access);
  return {
    nodes,
    unconfirmed: await unconfirmed,
    members,
    metrics: new Map(await Promise.all(pages)),
  };
}

function sentence({ what, fix }: Finding): string {
  return fix === "" ? what : `${what}. To do: ${fix}`;
}

/** From the best to the worst, with the exit codes of Nagios' plugins. */
const PLUGIN_CODES = { ok: 0, unknown: 3, warning: 1, critical: 2 } as const;

/** Text and exit code as a plugin of Nagios has them; never throws. */
async function asPlugin(
  look: () => Promise<Findings>,
): Promise<{ readonly exitCode: number; readonly text: string }> {
  try {
    const { cluster, found } = await look();
    const order = Object.keys(PLUGIN_CODES);
    const sorted = found.toSorted((a, b) => order.indexOf(b.level) - order.indexOf(a.level));
    const worst = sorted[0]?.level ?? "unknown";
    const up = cluster.nodes.filter((node) => !isDown(node)).length;
    const lag = Math.max(0, ...lagsOf(cluster).values());
    const data = `up=${up};;;0;${cluster.nodes.length} lag=${lag};${MAX_LAG_ENTRIES};;0`;
    const [first = "", ...others] = sorted.map((one) =>
      pluginLine(`${one.name}: ${sentence(one)}`),
    );
    const lines = [`BALSA ${worst.toUpperCase()} - ${first} | ${data}`, ...others];
    return { exitCode: PLUGIN_CODES[worst], text: `${lines.join("\n")}\n` };
  } catch (thrown) {
    const { exitCode, message } = reportOf(thrown);
    const level =
      exitCode === EXIT.cannotConnect || exitCode === EXIT.timeout ? "critical" : "unknown";
    const text = `BALSA ${level.toUpperCase()} - ${pluginLine(message)}\n`;
    return { exitCode: PLUGIN_CODES[level], text };
  }
}

/** Behind a `|` are numbers. */
function pluginLine(text: string): string {
  return text.replaceAll(/[|\n]/g, " ");
}
