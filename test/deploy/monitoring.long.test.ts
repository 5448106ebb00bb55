import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parser } from "@prometheus-io/lezer-promql";
import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";
import { DASHBOARD, dashboardText, metricsOn, metricsPage } from "../../scripts/dashboard.ts";

/** The names of the metrics that a node serves, and of those that Prometheus adds. */
let served: ReadonlySet<string>;
let page: string;

beforeAll(async () => {
  page = await metricsPage();
  const names = metricsOn(page).flatMap(({ name, kind }) => {
    return kind === "histogram" ? [`${name}_bucket`, `${name}_sum`, `${name}_count`] : [name];
  });
  served = new Set([...names, "up", "ALERTS"]);
});

/** Returns the syntax errors of an expression, and the metrics in it that no node serves. */
function faultsOf(expression: string, recorded: readonly string[] = []): readonly string[] {
  const faults: string[] = [];
  parser.parse(expression).iterate({
    enter({ type, node, from }) {
      if (type.isError) faults.push(`no PromQL at ${from}: ${expression}`);
      const metric = type.name === "VectorSelector" ? node.firstChild : null;
      if (metric === null) return;
      const name = expression.slice(metric.from, metric.to);
      if (!served.has(name) && !recorded.includes(name)) faults.push(`no node serves ${name}`);
    },
  });
  return faults;
}

interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly fix: string };
}

type Rule = Alert | { readonly record: string; readonly expr: string };

const RULES = "deploy/prometheus/balsa.rules.yaml";

const NODES = ["n1", "n2", "n3"];
/** The default log has no label. */
const LOGS = ["", ...Array.from({ length: 10 }, (_, at) => `log-${at}`)];

/** The values of each series, one for each minute of an hour. */
type Series = Record<string, string>;

const ALWAYS = "1x60";
const UNTIL_MINUTE_10 = "1x10 stale";
const FROM_MINUTE_10 = "0x10 1x50";
const ENDS_IN_MINUTE_10 = "1x10 0x50";

const of = (name: string, node: string, labels = "") =>
  `${name}{job="balsa",instance="${node}:7301",${labels}}`;

function inAllLogs(name: string, node: string, values: string, labels = ""): Series {
  return Object.fromEntries(LOGS.map((log) => [of(name, node, `log="${log}",${labels}`), values]));
}

/** Returns the series of a node that n1 leads in all logs. `values` replaces the constant 1. */
function running(node: string, values = ALWAYS): Series {
  return {
    [of("up", node)]: values === ALWAYS ? ALWAYS : ENDS_IN_MINUTE_10,
    [of("balsa_node_info", node, `node_id="${node}"`)]: values,
    [of("balsa_node_ready", node)]: values,
    ...inAllLogs("balsa_raft_voter", node, values),
    ...inAllLogs("balsa_raft_has_leader", node, values),
    ...(node === "n1" && inAllLogs("balsa_raft_is_leader", node, values)),
  };
}

const N3_UNREACHED: Series = {
  ...inAllLogs("balsa_peer_stream_up", "n1", ENDS_IN_MINUTE_10, 'peer="n3"'),
  ...inAllLogs("balsa_peer_lag_entries", "n1", "0x10 5000x50", 'peer="n3"'),
  [of("balsa_peer_reachable", "n1", 'peer="n3"')]: ENDS_IN_MINUTE_10,
  [of("balsa_peer_reachable", "n2", 'peer="n3"')]: ENDS_IN_MINUTE_10,
};

/** Returns the series of the queue `send` at its leader. `differences` are by the metric's end. */
function queue(differences: Readonly<Record<string, number>>): Series {
  const values = {
    lag: 0,
    workers: 2,
    blocked: 0,
    'open_jobs,state="parked"': 0,
    'stopped,reason="trimmed"': 0,
    'stopped,reason="restored"': 0,
    ...differences,
  };
  return Object.fromEntries(
    Object.entries(values).map(([key, value]) => {
      const [name, label = ""] = key.split(",");
      return [
        of(`balsa_queue_${name}`, "n1", `log="mails",id="1",queue="send",${label}`),
        `${value}x60`,
      ];
    }),
  );
}

const OF_QUEUE = { log: "mails", id: "1", queue: "send" };

interface Case {
  readonly title: string;
  /** The series that differ from those of three healthy nodes. */
  readonly series: Series;
  /** All alerts that fire in minute 30, with their summaries if the case checks them. */
  readonly alerts: readonly string[];
  readonly summary?: readonly [labels: Record<string, string>, text: string];
}

const CASES: readonly Case[] = [
  { title: "all is well", series: {}, alerts: [] },
  {
    title: "a node is stopped",
    series: { ...running("n3", UNTIL_MINUTE_10), ...N3_UNREACHED },
    alerts: ["BalsaNodeDown", "BalsaOneFailureLeft"],
  },
  {
    title: "a node is cut off",
    series: {
      ...N3_UNREACHED,
      [of("balsa_node_ready", "n3")]: ENDS_IN_MINUTE_10,
      [of("balsa_peer_reachable", "n3", 'peer="n1"')]: ENDS_IN_MINUTE_10,
    },
    alerts: ["BalsaPeerUnreachable"],
  },
  {
    title: "two followers do not reach each other",
    series: {
      [of("balsa_peer_reachable", "n2", 'peer="n3"')]: ENDS_IN_MINUTE_10,
      [of("balsa_peer_reachable", "n3", 'peer="n2"')]: ENDS_IN_MINUTE_10,
    },
    alerts: ["BalsaLinkDown"],
  },
  {
    title: "a node has a problem in one log",
    series: {
      [of("balsa_problem", "n2", 'kind="remoteDelayed",severity="warning",log="log-7"')]: ALWAYS,
    },
    alerts: ["BalsaProblem"],
    summary: [
      { instance: "n2:7301", kind: "remoteDelayed" },
      "n2:7301 has the problem remoteDelayed, in the log log-7",
    ],
  },
  {
    title: "three faults have three alerts",
    series: {
      [of("balsa_node_ready", "n3")]: ENDS_IN_MINUTE_10,
      [of("balsa_file_hash", "n1", 'file="access"')]: "7x60",
      [of("balsa_file_hash", "n2", 'file="access"')]: "0x60",
      [of("balsa_group_lost_records", "n1", 'id="7",group="billing"')]: "4095x60",
      [of("balsa_group_lost_records", "n2", 'id="7",group="billing"')]: "4095x60",
    },
    alerts: ["BalsaNodeNotReady", "BalsaFilesDiffer", "BalsaGroupLostRecords"],
  },
  {
    title: "a node is slow",
    series: inAllLogs("balsa_peer_lag_entries", "n1", "0x10 5000x50", 'peer="n3"'),
    alerts: ["BalsaFollowerNotCatchingUp"],
  },
  {
    title: "two nodes are stopped",
    series: {
      ...running("n2", UNTIL_MINUTE_10),
      ...running("n3", UNTIL_MINUTE_10),
      ...inAllLogs("balsa_raft_has_leader", "n1", ENDS_IN_MINUTE_10),
    },
    alerts: ["BalsaNoLeader", "BalsaNodeDown", "BalsaNodeDown"],
    summary: [{}, "No node leads the log default and 10 more, so appends fail"],
  },
  {
    title: "one log has no leader",
    series: Object.fromEntries(
      NODES.map((node) => [of("balsa_raft_has_leader", node, 'log="log-7",'), ENDS_IN_MINUTE_10]),
    ),
    alerts: ["BalsaNoLeader"],
    summary: [{ log: "log-7" }, "No node leads the log log-7, so appends fail"],
  },
  {
    title: "a disk corrupts all logs",
    series: {
      ...inAllLogs("balsa_raft_damaged", "n2", FROM_MINUTE_10),
      ...inAllLogs("balsa_entries_damaged_total", "n2", FROM_MINUTE_10),
    },
    alerts: ["BalsaCorruption"],
  },
  {
    title: "a node closes one log",
    series: { [of("balsa_log_closed", "n2", 'log="log-7"')]: FROM_MINUTE_10 },
    alerts: ["BalsaLogClosed"],
    summary: [{ instance: "n2:7301" }, "n2:7301 has closed its corrupt copy of 1 log(s): log-7"],
  },
  {
    title: "a disk corrupts one log",
    series: { [of("balsa_raft_damaged", "n2", 'log="log-7"')]: FROM_MINUTE_10 },
    alerts: ["BalsaCorruption"],
    summary: [
      { instance: "n2:7301" },
      "No node has repaired a corrupt entry of n2:7301 in 1 log(s): log-7",
    ],
  },
  {
    title: "a log with failures is deleted",
    series: { [of("balsa_proposals_failed_total", "n1", 'log="old"')]: "0+9x25 stale" },
    alerts: [],
  },
  {
    title: "a group is stopped",
    series: { [of("balsa_group_stopped", "n1", 'log="bills",id="7",group="billing"')]: ALWAYS },
    alerts: ["BalsaGroupStopped"],
  },
  {
    title: "a Kafka group has lost records",
    series: { [of("balsa_group_lost_records", "n1", 'id="7",group="g",topic="orders"')]: ALWAYS },
    alerts: ["BalsaGroupLostRecords"],
  },
  {
    title: "a group has a lag and no member",
    series: { [of("balsa_group_unattended", "n1", 'log="bills",id="7",group="g"')]: ALWAYS },
    alerts: ["BalsaGroupWithoutMember"],
  },
  {
    title: "Kafka groups have no room for their positions",
    series: { [of("balsa_kafka_positions_used_ratio", "n1")]: ALWAYS },
    alerts: ["BalsaKafkaPositionsNearlyFull"],
  },
  { title: "a queue is busy", series: queue({ lag: 90_000 }), alerts: [] },
  { title: "a queue has neither jobs nor workers", series: queue({ workers: 0 }), alerts: [] },
  {
    title: "a queue has only parked jobs, and no worker",
    series: queue({ lag: 2, workers: 0, 'open_jobs,state="parked"': 2 }),
    alerts: ["BalsaQueueParkedJobs"],
    summary: [OF_QUEUE, "The queue send of the log mails has 2 parked job(s)"],
  },
  {
    title: "jobs wait without a worker",
    series: queue({ lag: 7, workers: 0 }),
    alerts: ["BalsaQueueWithoutWorker"],
    summary: [OF_QUEUE, "The queue send of the log mails has no worker for 7 job(s)"],
  },
  {
    title: "retention has stopped a queue, and its workers have ended",
    series: queue({ lag: 7, workers: 0, 'stopped,reason="trimmed"': 1 }),
    alerts: ["BalsaQueueStopped"],
  },
  {
    title: "one key fills the window of a queue",
    series: queue({ lag: 5000, blocked: 1 }),
    alerts: ["BalsaQueueBlocked"],
  },
  {
    title: "a queue has only jobs for later, and no worker",
    series: queue({ lag: 7, workers: 0, delayed_jobs: 3, oldest_due_seconds: 0 }),
    alerts: [],
  },
  {
    title: "some jobs of a queue without a worker are due",
    series: queue({ lag: 7, workers: 0, delayed_jobs: 3, oldest_due_seconds: 9, paused: 0 }),
    alerts: ["BalsaQueueWithoutWorker"],
    summary: [OF_QUEUE, "The queue send of the log mails has no worker for 4 job(s)"],
  },
  {
    title: "a queue is paused for half an hour",
    series: queue({ lag: 7, workers: 0, paused: 1 }),
    alerts: [],
  },
  {
    title: "a queue has expiring jobs, a failing worker and no budget",
    series: queue({ expiring_jobs: 1, failing_workers: 1, over_budget: 1 }),
    alerts: ["BalsaQueueExpiringJobs", "BalsaQueueFailingWorker", "BalsaQueueOverBudget"],
  },
];

/**
 * Returns one test for promtool. That compares all annotations, so the fix comes from the rules.
 */
function promtoolTest({ alerts, series, summary, title }: Case, rules: readonly Alert[]): object {
  const all: Series = Object.assign({}, ...NODES.map((node) => running(node)), series);
  const [alertname] = alerts;
  const { annotations, labels } = rules.find(({ alert }) => alert === alertname) ?? {};
  const fix = annotations?.fix?.replace('{{ or $labels.log "default" }}', OF_QUEUE.log);
  const expected = summary && {
    exp_labels: { ...labels, ...summary[0] },
    exp_annotations: { fix, summary: summary[1] },
  };
  return {
    name: title,
    interval: "1m",
    input_series: Object.entries(all).map(([name, values]) => ({ series: name, values })),
    alert_rule_test: expected ? [{ eval_time: "30m", alertname, exp_alerts: [expected] }] : [],
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: "30m",
        exp_samples: [...new Set(alerts)].map((name) => ({
          labels: `{alertname="${name}"}`,
          value: alerts.filter((one) => one === name).length,
        })),
      },
    ],
  };
}

function expectPromtoolPasses(tests: object): void {
  const has = spawnSync("promtool", ["--version"]).error === undefined;
  if (!has) console.log("left out: there is no promtool, which comes with Prometheus");
  expect(has || process.env["CI"] !== "true").toBe(true);
  if (!has) return;
  const folder = mkdtempSync(join(tmpdir(), "balsa-rules-"));
  const path = join(folder, "tests.yaml");
  writeFileSync(path, JSON.stringify(tests));
  const tested = spawnSync("promtool", ["test", "rules", path], { encoding: "utf8" });
  rmSync(folder, { recursive: true });
  expect(tested.stderr).toBe("");
  expect(tested.status, tested.stdout).toBe(0);
}

describe("the rules for Prometheus", () => {
  const { groups } = parse(readFileSync(RULES, "utf8")) as { groups: { rules: Rule[] }[] };
  const all = groups.flatMap((group) => group.rules);
  const rules = all.filter((rule) => "alert" in rule);
  const recorded = all.flatMap((rule) => ("record" in rule ? [rule.record] : []));

  it("are PromQL, and name only metrics that a node serves", () => {
    expect(rules.length).toBeGreaterThan(10);
    expect(all.flatMap(({ expr }) => faultsOf(expr, recorded))).toEqual([]);
  });

  it("raise one alert for one fault, however many logs it hits, and name the log", () => {
    const tests = CASES.map((one) => promtoolTest(one, rules));
    expectPromtoolPasses({ rule_files: [resolve(RULES)], tests });
  });

  it("each say what is wrong, how bad it is, and what to do", () => {
    for (const { alert, labels, annotations } of rules) {
      expect(["warning", "critical"], alert).toContain(labels.severity);
      expect(annotations.summary, alert).toMatch(/\w+ .*\w/);
      expect(annotations.fix, alert).toMatch(/\w+ .*\w/);
    }
  });

  it("fail this check with a syntax error, and with a metric that does not exist", () => {
    expect(faultsOf("max(balsa_raft_term) >")).toEqual([expect.stringMatching(/^no PromQL at/)]);
    expect(faultsOf("rate(balsa_gone_total[5m]) > 0")).toEqual(["no node serves balsa_gone_total"]);
  });
});

describe("the dashboard for Grafana", () => {
  const text = readFileSync(DASHBOARD, "utf8");

  it("is what `npm run tool -- dashboard` makes of the metrics that a node serves", () => {
    expect(text === dashboardText(page), "run `npm run tool -- dashboard`").toBe(true);
  });

  it("shows a histogram for each log that the variable chooses, also for the default log", () => {
    const [, quoted = ""] = /"expr": (".*balsa_apply_latency_seconds.*")/.exec(text) ?? [];
    const expr = (JSON.parse(quoted) as string)
      .replaceAll("$__rate_interval", "5m")
      .replaceAll("$job", "balsa")
      .replaceAll("$instance", ".+");
    const input_series = ["", "orders", "bills"].flatMap((log) => [
      { series: of("balsa_raft_voter", "n1", `log="${log}"`), values: ALWAYS },
      ...["2", "+Inf"].map((le) => ({
        series: of("balsa_apply_latency_seconds_bucket", "n1", `log="${log}",le="${le}"`),
        values: "0+1x60",
      })),
    ]);
    const choices = [["orders"], ["default"], ["default", "bills"]];
    const promql_expr_test = choices.map((logs) => ({
      expr: expr.replaceAll("$log", `(${logs.join("|")})`),
      eval_time: "10m",
      exp_samples: logs.map((log) => ({ labels: `{instance="n1:7301",log="${log}"}`, value: 1 })),
    }));
    expectPromtoolPasses({ tests: [{ interval: "1m", input_series, promql_expr_test }] });
  });

  it("has PromQL in every chart, and every metric in one of them", () => {
    const expressions = [...text.matchAll(/"expr": (".*")/g)].map(
      // Grafana replaces this variable with an interval.
      ([, expr = ""]) => (JSON.parse(expr) as string).replaceAll("$__rate_interval", "5m"),
    );
    expect(expressions.flatMap((expr) => faultsOf(expr))).toEqual([]);
    const missing = metricsOn(page).filter(({ name }) => !text.includes(name));
    expect(missing.map(({ name }) => name)).toEqual(["process_start_time_seconds"]);
  });
});
