import { isFailure, whyDown } from "../../common/connection-failures.ts";
import { formatCount, joinNames } from "../../common/text/event-text.ts";
import { LogError } from "../../common/errors.ts";
import { majorityOf } from "../../common/membership.ts";
import { ageText } from "../../common/text/quantity.ts";
import { MAX_LAG_ENTRIES } from "../../replica/observers/spare-voters.ts";
import { isSuperseded, replaceOldCopy } from "../../wire/answers/superseded.ts";
import type { WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { type ClusterArguments, leaderOf, whyNoneIsElected } from "../connection/cluster-client.ts";
import {
  type Check,
  critical,
  type Finding,
  isFault,
  type NamedFinding,
  unknown,
  warning,
} from "./finding.ts";
import { type MetricsPage, valueIn } from "./metrics-page.ts";
import {
  isDown,
  lagsOf,
  observe,
  type ClusterObservation,
  stoppingCorruptions,
} from "./observed.ts";
import { diskFindings } from "./disks.ts";
import { checkKafkaPorts } from "./kafka-ports.ts";
import { checkGroups } from "./groups.ts";
import { mayStop } from "./may-stop.ts";
import { inEveryLog } from "./named-logs.ts";
import { checkQueues } from "./queues.ts";

/** The last part of a certificate's warning period, in which its expiry is critical. */
const EXPIRES_NOW_SHARE = 0.1;
/**
 * Nodes try to reach each other only every ten seconds, so a restarted node gets this much time.
 */
const REACHED_AFTER_MS = 30_000;

export const CHECKS: Readonly<Record<string, Check>> = {
  leader({ members, nodes, unconfirmed }) {
    const leader = leaderOf(nodes);
    if (stoppingCorruptions(nodes).some(({ isLost }) => isLost)) {
      return [critical("no node takes appends: the log is corrupt", SEE_CORRUPTION)];
    }

    if (leader === undefined) {
      const down = nodes.filter(isDown).map(({ nodeId }) => nodeId);
      const voters = members.filter(({ role }) => role === "voter").map(({ nodeId }) => nodeId);
      const forgot = nodes.filter(
        ({ nodeId, role }) => role === "nonVoter" && voters.includes(nodeId),
      );
      const start = down.length > 0 ? `start ${joinNames(down)}: ` : "";
      const fix = `${start}a majority of the voters must be up and reach each other`;

      // So many voters have lost their disks that the others can never elect a leader.
      const isLost = forgot.length > 0 && voters.length - forgot.length < majorityOf(voters);
      return [critical("no node leads", isLost ? RESCUE : (whyNoneIsElected(nodes) ?? fix))];
    }

    const leads = `${leader.nodeId} leads term ${leader.term}`;
    if (unconfirmed === undefined) return `${leads}, and a majority follows it`;
    const { code, message } = unconfirmed;
    const finding =
      code === "PERMISSION_DENIED"
        ? unknown(`${leads}; whether a majority follows it, is not known: ${message}`)
        : critical(`${leads}, but no majority confirms it: ${message}`, SHOW_ELECTIONS);
    return [{ ...finding, cause: code }];
  },

  members(cluster) {
    const { nodes } = cluster;
    const leader = leaderOf(nodes)?.nodeId;
    const found = nodes.flatMap((node) => {
      const finding = leadsBeside(node, nodes) ?? whyApart(node, leader);
      return finding === undefined ? [] : { ...finding, cause: node.nodeId };
    });
    const cuts = cluster.name === undefined ? cutsBetween(cluster) : [];
    return found.length + cuts.length > 0 ? [...found, ...cuts] : `all ${nodes.length} are up`;
  },

  lag(cluster) {
    const late = [...lagsOf(cluster)].filter(([, lag]) => lag > MAX_LAG_ENTRIES);
    if (late.length === 0) return "no node is far behind the leader";
    const fix =
      "if `balsa status --watch` shows that LAG grows, its disk or its network is too slow";
    return late.map(([nodeId, lag]) => ({
      ...warning(`${nodeId} lacks ${formatCount(lag)} entries`, fix),
      cause: nodeId,
    }));
  },

  disk(cluster) {
    const space = ofMetrics(cluster, "every node has room on its disk", diskFindings);
    const slow = problemFindings(cluster.nodes, (kind) => kind === "syncsSlow");
    return slow.length > 0 ? [...findingsIn(space), ...slow] : space;
  },

  corruption(cluster) {
    const found = [...cluster.metrics].flatMap(([nodeId, page]) => {
      // The status shows corruption also to a caller who has no right to the metrics.
      const { corruption } = cluster.nodes.find((node) => node.nodeId === nodeId) ?? {};
      if (corruption) {
        const level = corruption.isLost || corruption.stopsLog ? critical : warning;
        const finding = level(`${nodeId}: ${corruption.what}`, corruption.fix);
        // Lost entries are not merged into one finding, because each needs its own repair command.
        return [corruption.isLost ? finding : { ...finding, cause: nodeId }];
      }
      if (page instanceof LogError) return [doesNotSay(nodeId, page)];
      if (valueIn(page, "balsa_raft_damaged", cluster.name) !== 1) return [];
      const fix = "start the other nodes: one of them has it";
      return [warning(`${nodeId} has a corrupt entry that is not repaired yet`, fix)];
    });
    return found.length > 0 ? found : "no entry waits for its repair";
  },

  problems({ nodes }) {
    const found = problemFindings(nodes, (kind) => kind !== "syncsSlow");
    return found.length > 0 ? found : "no node reports a problem";
  },

  groups: checkGroups,

  queues: checkQueues,

  kafka: checkKafkaPorts,

  access(cluster) {
    const rights = nodesByHash(cluster, "access");
    const authorities = [...nodesByHash(cluster, "authorities").values()];
    const without = rights.get(0);
    const found: Finding[] = [];
    rights.delete(0);

    if (without !== undefined && hasAccessFile(cluster, without)) {
      found.push(
        critical(
          `the access file is missing at ${joinNames(without)}, so its rights do not hold there`,
          "start every node with the same `access.file`",
        ),
      );
    }
    if (rights.size > 1) found.push(differing("access files", [...rights.values()]));
    if (authorities.length > 1) found.push(differing("authorities in `tls.ca`", authorities));

    return found.length > 0 || rights.size === 0 ? found : "the nodes enforce the same rights";
  },

  state(cluster) {
    const isEmbedded = (page: MetricsPage) => page.has("balsa_embedded_state_lost");
    if (!pagesOf(cluster).some(([, page]) => isEmbedded(page))) return [];

    return ofMetrics(cluster, "no node has lost the state of its program", (nodeId, page) => {
      if (!isEmbedded(page)) {
        return [
          warning(
            `${nodeId} runs without the program: as the leader, it obeys any trim`,
            "start it by the program that the other nodes run",
          ),
        ];
      }

      if (valueIn(page, "balsa_embedded_state_lost") === 1) {
        return [critical(`${nodeId} cannot rebuild its state from the log`, LOST_STATE)];
      }
      if (valueIn(page, "balsa_embedded_state_endangered") !== 1) return [];
      const what = `${nodeId} ignores retention and compaction, which would destroy the state`;
      return [warning(what, KEEP_ALL)];
    });
  },

  certificates(cluster) {
    return ofMetrics(cluster, "no certificate expires soon", (nodeId, page) => {
      const expiries = page.get("balsa_certificate_expiry_seconds") ?? [];
      const periods = page.get("balsa_certificate_warning_seconds") ?? [];

      return expiries.flatMap(({ labels: { of }, value }) => {
        const period = periods.find(({ labels }) => labels["of"] === of)?.value ?? 0;
        if (value > period) return [];

        const when = value > 0 ? `expires in ${ageText(value * 1000)}` : "has expired";
        const level = value > EXPIRES_NOW_SHARE * period ? warning : critical;
        if (of === "authority") {
          return [level(`the authority of ${nodeId} ${when}`, RENEW_AUTHORITY)];
        }
        if (of === "intermediate") {
          return [level(`an intermediate authority of ${nodeId} ${when}`, RENEW_CHAIN)];
        }
        return [level(`the certificate of ${nodeId} ${when}`, renewal(nodeId))];
      });
    });
  },
};

/** These checks run once for the nodes. The other checks run once for each log. */
const OF_NODES: ReadonlySet<string> = new Set([
  "disk",
  "groups",
  "kafka",
  "access",
  "state",
  "certificates",
]);

const RESCUE =
  "most voters run on new disks: stop them and start the old disks, or, if these are lost for " +
  "good, see `balsa rescue --help`";
const LOST_STATE =
  "restart no node, and let one lead that still has the state " +
  "(`balsa leader transfer --to NODE --log default`); if none has it, restore a backup, " +
  "which loses the later records";
const KEEP_ALL =
  "`balsa config set cleanup.policy=delete retention.ms=unlimited " +
  "retention.bytes=unlimited --log default`";
const SHOW_ELECTIONS =
  "`balsa trace --last 20s --event preVote,election,leader` shows what happened";
const RENEW_AUTHORITY =
  "`balsa certs renew --help` has the three steps that replace it; every node and every client " +
  "needs the new files";
const RENEW_CHAIN = "get a new chain from its issuer, for every node and client that has this one";
const SEE_CORRUPTION = "see the check `corruption`";
const SEE_LOG = "the log of that node says more";

function renewal(nodeId: string): string {
  return (
    `run \`balsa certs renew ${nodeId}\` where the authority's key is, and copy the new ` +
    "certificate and key to the node"
  );
}

/** Reports a node that leads although it lacks a committed change of members. */
function leadsBeside(
  node: WireNodeStatus,
  nodes: ClusterObservation["nodes"],
): Finding | undefined {
  const { nodeId, role } = node;
  const newer = nodes.find((other) => isSuperseded(node, other));
  if (role !== "leader" || newer === undefined) return undefined;
  return critical(
    `${nodeId} leads beside the cluster: it lacks a change of members that ` +
      `${newer.nodeId} has committed`,
    `if its data directory is an old copy, stop it now, ${replaceOldCopy(nodeId)}`,
  );
}

/** Returns why a node does not take part in a log as it should, or undefined if it does. */
function whyApart(node: WireNodeStatus, leader: string | undefined): Finding | undefined {
  const { leaderId, nodeId, role, waiting } = node;
  if (isDown(node)) {
    return warning(`${nodeId} does not answer: ${whyDown(node)}`, fixForDown(node, leader));
  }
  if (role === "waiting") {
    return warning(
      `${nodeId} does not take part: ${waiting}`,
      node.corruption ? SEE_CORRUPTION : SEE_LOG,
    );
  }
  if (role === "nonVoter") {
    return warning(
      `${nodeId} does not vote: its disk is not the one that the cluster knows`,
      leader === undefined
        ? "first there must be a leader"
        : `\`balsa members replace ${nodeId}\` lets it vote when it has the log`,
    );
  }
  if (leader === undefined || leaderId === leader) return undefined;
  return warning(`${nodeId} does not follow ${leader}`, SHOW_ELECTIONS);
}

function fixForDown(node: WireNodeStatus, leader: string | undefined): string {
  const { error, nodeId, problems = [] } = node;
  if (problems.length > 0) return "see the check `problems`";
  // `balsa members replace` works only with a leader, so it is suggested only if there is one.
  const start =
    leader === undefined
      ? "start it with its data directory"
      : "start it; if its disk is lost, start it with an empty one, and then run " +
        `\`balsa members replace ${nodeId}\``;
  if (!isFailure(error, "timeout")) return start;
  return `see whether it is paused, cut off or short of CPU time; if it has ended, ${start}`;
}

/** Finds followers that do not reach each other, and so could not elect the next leader. */
function cutsBetween(cluster: ClusterObservation): readonly Finding[] {
  const leader = leaderOf(cluster.nodes)?.nodeId;
  const settled = cluster.nodes
    .filter((node) => whyApart(node, leader) === undefined && node.uptimeMs > REACHED_AFTER_MS)
    .map(({ nodeId }) => nodeId);
  const cuts = pagesOf(cluster).flatMap(([nodeId, page]) =>
    (page.get("balsa_peer_reachable") ?? [])
      .filter(({ value }) => value === 0 && settled.includes(nodeId))
      .flatMap(({ labels: { peer = "" } }) =>
        settled.includes(peer) ? `${nodeId} does not reach ${peer}` : [],
      ),
  );
  const fix = "check the network between them, and their peer addresses in `balsa members list`";
  return cuts.length === 0 ? [] : [warning(joinNames(cuts), fix)];
}

function notReady(cluster: ClusterObservation): readonly Finding[] {
  const fix = "wait until it votes in every log and has caught up; its page /readyz has the reason";
  return pagesOf(cluster)
    .filter(([, page]) => valueIn(page, "balsa_node_ready") === 0)
    .map(([nodeId]) => warning(`${nodeId} is not ready`, fix));
}

/** Returns the metrics of the nodes that have provided them. */
function pagesOf({ metrics }: ClusterObservation): readonly (readonly [string, MetricsPage])[] {
  return [...metrics].flatMap(([nodeId, page]) =>
    page instanceof LogError ? [] : [[nodeId, page] as const],
  );
}

/** Groups the nodes by the hash of the file that they enforce. Nodes without such a file have 0. */
function nodesByHash(cluster: ClusterObservation, file: string): Map<number, readonly string[]> {
  const nodes = new Map<number, string[]>();
  for (const [nodeId, page] of pagesOf(cluster)) {
    const hash = page.get("balsa_file_hash")?.find(({ labels }) => labels["file"] === file)?.value;
    if (hash !== undefined) nodes.getOrInsert(hash, []).push(nodeId);
  }
  return nodes;
}

/**
 * Whether a node that is not in `without` has an access file. A node that refuses this caller has
 * one.
 */
function hasAccessFile({ metrics }: ClusterObservation, without: readonly string[]): boolean {
  return [...metrics].some(([nodeId, page]) =>
    page instanceof LogError ? page.code === "PERMISSION_DENIED" : !without.includes(nodeId),
  );
}

function differing(what: string, groups: readonly (readonly string[])[]): Finding {
  const places = groups.map((nodes) => `one at ${joinNames(nodes)}`);
  return warning(
    `the nodes have different ${what}: ${places.join(", ")}`,
    "copy the right file to every node; a node reads it again by itself",
  );
}

/** Applies `look` to the metrics of every node that answers. Returns `well` if it finds nothing. */
function ofMetrics(
  { metrics }: ClusterObservation,
  well: string,
  look: (nodeId: string, page: MetricsPage) => readonly Finding[],
): string | readonly Finding[] {
  const found = [...metrics].flatMap(([nodeId, page]): readonly Finding[] => {
    if (!(page instanceof LogError)) return look(nodeId, page);
    return [doesNotSay(nodeId, page)];
  });
  return found.length > 0 ? found : well;
}

function doesNotSay(nodeId: string, { message }: LogError): Finding {
  return unknown(`${nodeId} does not say: ${message}`);
}

/** Returns what the checks find in one log, without the findings about the nodes as a whole. */
export function findingsOnLog(log: ClusterObservation): readonly Finding[] {
  return Object.entries(CHECKS).flatMap(([name, look]) =>
    OF_NODES.has(name) ? [] : findingsIn(look(log)),
  );
}

/** Returns why a node does not take part, or what is wrong with its disk, files or certificate. */
export function findingsOnNode(
  cluster: ClusterObservation,
  logs: readonly ClusterObservation[],
  node: WireNodeStatus,
): readonly Finding[] {
  const look = (log: ClusterObservation, name: string): readonly Finding[] => {
    const metrics = new Map([...log.metrics].filter(([nodeId]) => nodeId === node.nodeId));
    const nodes = log.nodes.filter(({ nodeId }) => nodeId === node.nodeId);
    return findingsIn(CHECKS[name]?.({ ...log, nodes, metrics }) ?? []);
  };
  const own = ["disk", "problems", "state", "certificates"].flatMap((name) => look(cluster, name));
  const corrupt = logs.flatMap((log) => look(log, "corruption"));
  return [whyApart(node, leaderOf(cluster.nodes)?.nodeId) ?? [], own, corrupt].flat();
}

function problemFindings(
  nodes: readonly WireNodeStatus[],
  isWanted: (kind: string) => boolean,
): readonly Finding[] {
  return nodes.flatMap(({ nodeId, problems = [] }) =>
    problems
      .filter(({ kind }) => isWanted(kind))
      .map(({ fix, kind, severity, what }) => ({
        ...(severity === "critical" ? critical : warning)(`${nodeId}: ${what}`, fix),
        cause: `${nodeId} ${kind}`,
      })),
  );
}

function findingsIn(result: ReturnType<Check>): readonly Finding[] {
  return typeof result === "string" ? [] : result;
}

export interface Findings {
  readonly cluster: ClusterObservation;
  readonly found: readonly NamedFinding[];
}

export async function findings(
  stop: string | undefined,
  args: ClusterArguments,
): Promise<Findings> {
  return diagnose(await observe(args), stop);
}

/** Runs all checks, or only the one whether the node `stop` may be stopped. */
export function diagnose(cluster: ClusterObservation, stop?: string): Findings {
  const checks: readonly (readonly [string, Check])[] =
    stop === undefined ? Object.entries(CHECKS) : [["stop", (seen) => mayStop(seen, stop)]];
  const found = checks.flatMap(([name, look]): readonly NamedFinding[] => {
    const result = (OF_NODES.has(name) ? look : inEveryLog(look))(cluster);
    if (typeof result === "string") return [{ name, level: "ok", what: result, fix: "" }];
    return result.map(({ cause: _, ...finding }) => ({ name, ...finding }));
  });
  // Readiness is reported only if nothing else is, because most causes have a more exact finding.
  if (stop === undefined && !found.some(isFault)) {
    found.push(...notReady(cluster).map((finding) => ({ name: "ready", ...finding })));
  }
  if (cluster.unseen !== undefined) {
    found.push({ name: "logs", ...unknown(`not all logs were checked: ${cluster.unseen}`) });
  }

  return { cluster, found };
}
