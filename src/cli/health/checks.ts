import { listed } from "../../common/event-text.ts";
import type { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { majorityOf } from "../../common/membership.ts";
import { ageText, bytesText } from "../../runtime/config/quantity.ts";
import { type ClusterArguments, leaderOf } from "../cluster-client.ts";
import { grouped } from "../numbers.ts";
import {
  type Check,
  critical,
  type Finding,
  type NamedFinding,
  unknown,
  warning,
} from "./finding.ts";
import { isDown, lagsOf, MAX_LAG_ENTRIES, observe, type Observed, valuesIn } from "./observed.ts";
import { mayStop } from "./may-stop.ts";
import { inEveryLog } from "./named-logs.ts";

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

  groups({ metrics }) {
    const stopped = [...metrics.values()].flatMap((page) =>
      typeof page === "string" ? [...page.matchAll(STOPPED_GROUP)] : [],
    );
    const logs = new Set(stopped.map(([, log = DEFAULT_LOG_NAME]) => log));
    return [...logs].map((log) =>
      warning(
        `log ${log}: a group is stopped, because its source has lost records or was deleted`,
        `\`balsa group list --log ${log}\` names it; seek it, or delete it if its source is gone`,
      ),
    );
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

/** The other checks concern each log. */
const OF_NODES: ReadonlySet<string> = new Set(["disk", "groups", "state", "certificates"]);

const STOPPED_GROUP = /^balsa_group_stopped\{(?:[^}]*log="([^"]+)")?[^}]*\} 1$/gm;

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

export interface Findings {
  readonly cluster: Observed;
  readonly found: readonly NamedFinding[];
}

export async function findings(
  stop: string | undefined,
  args: ClusterArguments,
): Promise<Findings> {
  const cluster = await observe(args);
  const checks: readonly (readonly [string, Check])[] =
    stop === undefined ? Object.entries(CHECKS) : [["stop", (seen) => mayStop(seen, stop)]];
  const found = checks.flatMap(([name, look]): readonly NamedFinding[] => {
    const result = (OF_NODES.has(name) ? look : inEveryLog(look))(cluster);
    if (typeof result === "string") return [{ name, level: "ok", what: result, fix: "" }];
    return result.map((finding) => ({ name, ...finding }));
  });
  if (cluster.unseen !== undefined)
    found.push({ name: "logs", ...unknown(`not all logs were checked: ${cluster.unseen}`) });
  return { cluster, found };
}
