import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { CHECKS, diagnose } from "../../src/cli/health/checks.ts";
import { isFault } from "../../src/cli/health/finding.ts";
import { mayStop } from "../../src/cli/health/may-stop.ts";
import { parseMetrics } from "../../src/cli/health/metrics-page.ts";
import { inEveryLog } from "../../src/cli/health/named-logs.ts";
import type { ClusterObservation } from "../../src/cli/health/observed.ts";
import { LogError } from "../../src/common/errors.ts";
import { problemsOf } from "../../src/common/problems.ts";
import type { WireMember } from "../../src/wire/messages/admin-messages.ts";
import type { WireNodeStatus } from "../../src/wire/messages/log-messages.ts";
import { balsa, RunningBalsa } from "./run-balsa.ts";
import { SingleNode } from "./single-node.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const LAST = 5000;

/** Returns three voters that n1 leads, with the given differences. */
function cluster({
  down = [],
  lacks = {},
  members = {},
  metrics = {},
  status = {},
  ...rest
}: {
  readonly down?: readonly string[];
  readonly lacks?: Readonly<Record<string, number>>;
  readonly members?: Readonly<Record<string, string>>;
  readonly metrics?: Readonly<Record<string, string | LogError>>;
  readonly status?: Readonly<Record<string, Partial<WireNodeStatus>>>;
  readonly unconfirmed?: LogError;
} = {}): ClusterObservation {
  const roles = { n1: "voter", n2: "voter", n3: "voter", ...members };
  const ids = Object.keys(roles);
  const nodes = ids.map((nodeId) => {
    const isDown = down.includes(nodeId);
    return {
      nodeId,
      clientAddress: `${nodeId}:7101`,
      role: isDown ? "down" : nodeId === "n1" ? "leader" : "follower",
      error: isDown ? "14 UNAVAILABLE: connect ECONNREFUSED" : "",
      leaderId: isDown ? "" : "n1",
      term: 3,
      uptimeMs: 60_000,
      lastIndex: LAST,
      peers: ids
        .filter((peer) => nodeId === "n1" && peer !== "n1")
        .map((peer) => ({ nodeId: peer, matchIndex: LAST - (lacks[peer] ?? 0) })),
      ...status[nodeId],
    } as unknown as WireNodeStatus;
  });
  return {
    nodes,
    members: Object.entries(roles).map(([nodeId, role]) => ({ nodeId, role }) as WireMember),
    metrics: new Map(
      Object.entries(metrics).map(([nodeId, page]) => [
        nodeId,
        typeof page === "string" ? parseMetrics(page) : page,
      ]),
    ),
    ...rest,
  };
}

function found(name: string, observed: ClusterObservation): string | readonly string[] | undefined {
  const result = CHECKS[name]?.(observed);
  if (typeof result === "string" || result === undefined) return result;
  return result.map(({ level, what }) => `${level}: ${what}`);
}

describe("the advice for a node that does not answer", () => {
  const advice = (status) =>
    CHECKS["members"](cluster({ down: ["n3"], status: { n3: status } }))[0].fix;
  const error = "no answer within 1000 ms";

  it("is to start it only if it may have ended", () => {
    expect(advice({})).toMatch(/^start it;/);
    expect(advice({ error })).toMatch(/^see whether it is paused, cut off or short of CPU/);
    expect(advice({ error, problems: [{ kind: "processorShort" }] })).toBe(
      "see the check `problems`",
    );
  });
});

describe("the advice while no node leads", () => {
  const advice = (down: readonly string[], n2: Partial<WireNodeStatus> = {}) =>
    CHECKS["leader"](cluster({ down, status: { n1: { role: "preCandidate" }, n2 } }))[0].fix;

  it("asks for a majority only if none is up", () => {
    expect(advice(["n2", "n3"])).toMatch(/^start n2 and n3: a majority of the voters must be up/);
    expect(advice(["n3"])).toMatch(/^a majority is up \(n1 and n2\), .*`balsa why leader n1`$/);
    expect(advice(["n3"])).toContain("if that lasts, start n3, or run");
  });

  it("names a node that is up without a vote, if its vote is needed", () => {
    const waiting = { role: "waiting", waiting: "it reads its log" };

    expect(advice(["n3"], waiting)).toMatch(/up, but n2 does not vote: it reads its log$/);
    expect(advice(["n3"], { role: "nonVoter" })).toMatch(/n2 does not vote: its disk is not/);
    expect(advice([], waiting)).toMatch(/^a majority is up \(n1 and n3\)/);
  });
});

/** The omitted checks need a program's state, a group with a problem, an access file or a port. */
const OF_EVERY_CLUSTER = Object.keys(CHECKS).filter(
  (name) => !["state", "groups", "queues", "access", "kafka"].includes(name),
);

it("names each log with a stopped group once", () => {
  const page = [
    'balsa_group_stopped{id="7"} 1',
    'balsa_group_stopped{log="bills",id="1"} 1',
    'balsa_group_stopped{id="2",log="mail"} 1',
    'balsa_group_stopped{log="audit",id="1"} 0',
  ].join("\n");
  expect(found("groups", cluster({ metrics: { n1: page, n2: page } }))).toEqual(
    ["default", "bills", "mail"].map((log) => expect.stringContaining(`log ${log}: a group is`)),
  );
});

it("reports that the positions of Kafka groups run out of room", () => {
  const at = (ratio: number) =>
    found("groups", cluster({ metrics: { n1: `balsa_kafka_positions_used_ratio ${ratio}` } }));
  expect([0.8, 0.9, 1].flatMap(at)).toEqual([
    "warning: log default: the room for the positions of Kafka groups is nearly used up",
    "critical: log default: there is no room for the positions of new Kafka groups",
  ]);
});

it("reports a group without a member, with its own lag and age", () => {
  const page = [
    'balsa_group_lag{id="1",group="other"} 9',
    'balsa_group_lag{log="a",id="1",group="mail"} 3',
    'balsa_group_lag_seconds{log="a",id="1",group="mail"} 75',
    'balsa_group_unattended{log="a",id="1",group="mail"} 1',
  ].join("\n");
  expect(found("groups", cluster({ metrics: { n1: page } }))).toEqual([
    "warning: log a: the group mail has no member for 3 records; the oldest is 1m15s old",
  ]);
});

it.each([
  ["Kafka group", (at: number) => `group="mail",topic="${at ? `a@${at}` : "a"}"`],
  ["group", (at: number) => `group="mail",log="${at ? `a@${at}` : "a"}"`],
  ["group", (at: number) => `group="${at ? `mail@${at}` : "mail"}",log="a"`],
])("sums the lag of a %s over its partitions (%#)", (kind, labelsOf) => {
  const page = [1, 5, 5020].flatMap((lag, at) => [
    `balsa_group_lag{id="${at}",${labelsOf(at)}} ${lag}`,
    `balsa_group_unattended{id="${at}",${labelsOf(at)}} 1`,
  ]);
  expect(found("groups", cluster({ metrics: { n1: page.join("\n") } }))).toEqual([
    `warning: log a: the ${kind} mail has no member for 5 026 records`,
  ]);
});

it("warns of a group that has stood still for ten minutes, and names its partition", () => {
  const after = (seconds: number) => {
    const labels = '{id="1",group="mail",topic="a@0"}';
    const n1 = `balsa_group_lag${labels} 3\nbalsa_group_stalled_seconds${labels} ${seconds}`;
    const seen = cluster({ metrics: { n1 } });
    const named = ["a@0", "a@1"].map((name) => ({ ...seen, name }));
    return diagnose({ ...seen, named }).found.filter(({ level }) => level !== "ok");
  };
  expect(after(599)).toEqual([]);
  // A consumer that commits once an hour is correct.
  expect(after(3600).filter(isFault)).toEqual([]);
  expect(after(600)).toMatchObject([
    {
      what: "log a: the Kafka group mail has stood still for 10m0s, with a lag of 3 records",
      fix: expect.stringMatching(/group list --log a`.*group seek mail .* --log a@0`/),
    },
  ]);
});

it.each([
  ["", []],
  ['balsa_group_lost_records{id="1"} 2', ["groups"]],
  ["balsa_node_ready 0", ["ready"]],
])("does not fail for a group without a member, beside the sample '%s'", (sample, faults) => {
  const metrics = { n1: `balsa_group_unattended{id="1"} 1\n${sample}` };
  const all = diagnose(cluster({ metrics })).found;
  expect(all.filter(isFault).map(({ name }) => name)).toEqual(faults);
});

/** The metrics of a certificate whose warnings begin 30 days before it expires. */
function expiring(of: string, seconds: number): string {
  return (
    `balsa_certificate_expiry_seconds{of="${of}"} ${seconds}\n` +
    `balsa_certificate_warning_seconds{of="${of}"} 2592000\n`
  );
}

it.each([
  ["node", "`balsa certs renew n1`"],
  ["authority", "three steps"],
])("advises the renewal that helps when the certificate of the %s expires", (of, advice) => {
  const n1 = expiring(of, 100);
  const findings = CHECKS["certificates"]?.(cluster({ metrics: { n1 } }));
  expect(findings).toMatchObject([{ fix: expect.stringContaining(advice) }]);
});

it("parses labels that contain what looks like the end of a sample", () => {
  const page = parseMetrics('# HELP a b 1\na{group="x\\"} 1\\n\\\\",log="b"} +Inf\n');
  expect([...page.values()]).toEqual([
    [{ name: "a", labels: { group: 'x"} 1\n\\', log: "b" }, value: Infinity }],
  ]);
});

const hash = (file: string, value: number) => `balsa_file_hash{file="${file}"} ${value}\n`;

describe("a healthy cluster", () => {
  it.each(OF_EVERY_CLUSTER)("passes the check %s, which says so in a sentence", (name) => {
    expect(found(name, cluster({ metrics: { n1: DISK, n2: DISK } }))).toMatch(
      /^[a-z].* .*[a-z0-9]$/,
    );
  });
});

const LOG_SIZES = `balsa_log_disk_bytes 3072
balsa_log_disk_bytes{log="a"} 2048
balsa_log_disk_bytes{log="b"} 1024
balsa_log_disk_bytes{log="c"} 4096
`;
const DISK = "balsa_disk_free_bytes 50000\nbalsa_disk_total_bytes 100000\nbalsa_disk_low 0\n";
const inodes = (free: number) => `balsa_disk_free_inodes ${free}\nbalsa_disk_total_inodes 65536\n`;

describe("without a leader, the check", () => {
  function advice(status: Readonly<Record<string, Partial<WireNodeStatus>>>): string | undefined {
    const nobody = { n1: { role: "candidate", leaderId: "" }, ...status };
    const result = CHECKS["leader"]?.(cluster({ status: nobody }));
    return typeof result === "string" ? result : result?.[0]?.fix;
  }

  // `members replace` needs a leader, so it cannot help after two of three disks are lost.
  it("recommends `balsa rescue` when most voters run on new disks", () => {
    expect(advice({ n2: { role: "nonVoter" }, n3: { role: "nonVoter" } })).toContain(
      "balsa rescue",
    );
    expect(advice({ n2: { role: "nonVoter" } })).not.toContain("balsa rescue");
  });
});

describe("a check finds", () => {
  it.each<readonly [string, string, ClusterObservation, string]>([
    [
      "a node without the state machine of the others",
      "state",
      cluster({ metrics: { n1: "balsa_embedded_state_lost 0\n", n2: DISK } }),
      "warning: n2 runs without the program: as the leader, it obeys any trim",
    ],
    [
      "that no node leads",
      "leader",
      cluster({ down: ["n2", "n3"], status: { n1: { role: "candidate", leaderId: "" } } }),
      "critical: no node leads",
    ],
    [
      "a leader that no majority follows",
      "leader",
      cluster({ unconfirmed: new LogError("NO_QUORUM", "no quorum") }),
      "critical: n1 leads term 3, but no majority confirms it: no quorum",
    ],
    [
      "that the caller may not ask whether a majority follows the leader",
      "leader",
      cluster({ unconfirmed: new LogError("PERMISSION_DENIED", "this call needs the right read") }),
      "unknown: n1 leads term 3; whether a majority follows it, is not known: " +
        "this call needs the right read",
    ],
    [
      "a node that is down",
      "members",
      cluster({ down: ["n3"] }),
      "warning: n3 does not answer: connection refused at n3:7101",
    ],
    [
      "a node that waits",
      "members",
      cluster({ status: { n2: { role: "waiting", waiting: "recovering the log" } } }),
      "warning: n2 does not take part: recovering the log",
    ],
    [
      "a disk that does not vote",
      "members",
      cluster({ status: { n2: { role: "nonVoter" } } }),
      "warning: n2 does not vote: its disk is not the one that the cluster knows",
    ],
    [
      "records that a group never read",
      "groups",
      cluster({ metrics: { n1: 'balsa_group_lost_records{log="a",id="1",group="mail"} 4095' } }),
      "critical: log a: retention or a trim has deleted 4 095 records " +
        "before the group mail read them",
    ],
    [
      "a node without the access file",
      "access",
      cluster({ metrics: { n1: hash("access", 7), n2: hash("access", 0) } }),
      "critical: the access file is missing at n2, so its rights do not hold there",
    ],
    [
      "a node with another access file",
      "access",
      cluster({ metrics: { n1: hash("access", 7), n2: hash("access", 8), n3: hash("access", 7) } }),
      "warning: the nodes have different access files: one at n1 and n3, one at n2",
    ],
    [
      "a node that trusts other authorities",
      "access",
      cluster({ metrics: { n1: hash("authorities", 7), n2: hash("authorities", 8) } }),
      "warning: the nodes have different authorities in `tls.ca`: one at n1, one at n2",
    ],
    [
      "a problem that a node reports",
      "problems",
      cluster({ status: { n2: { problems: problemsOf({ accessFile: "a.yaml:1: wrong" }) } } }),
      "critical: n2: a.yaml:1: wrong",
    ],
    [
      "followers that do not reach each other",
      "members",
      cluster({ metrics: { n2: 'balsa_peer_reachable{peer="n3"} 0' } }),
      "warning: n2 does not reach n3",
    ],
    [
      "a node that is down only once, although no other one reaches it",
      "members",
      cluster({ down: ["n3"], metrics: { n2: 'balsa_peer_reachable{peer="n3"} 0' } }),
      "warning: n3 does not answer: connection refused at n3:7101",
    ],
    ["a slow follower", "lag", cluster({ lacks: { n3: 4200 } }), "warning: n3 lacks 4 200 entries"],
    [
      "a disk that is nearly full",
      "disk",
      cluster({ metrics: { n2: DISK.replace("50000", "5120") } }),
      "warning: n2 has 5 KiB left of 97.7 KiB",
    ],
    [
      "the largest logs of a disk that fills",
      "disk",
      cluster({ metrics: { n2: DISK.replace("50000", "5120") + LOG_SIZES } }),
      "warning: n2 has 5 KiB left of 97.7 KiB; its logs take 10 KiB, " +
        "and the largest are c (4 KiB), default (3 KiB) and a (2 KiB)",
    ],
    [
      "a disk with few inodes",
      "disk",
      cluster({ metrics: { n2: DISK + inodes(5000) } }),
      "warning: n2 has 5 000 inodes left of 65 536",
    ],
    [
      "a disk without inodes",
      "disk",
      cluster({ metrics: { n2: DISK.replace("low 0", "low 1") + inodes(0) } }),
      "critical: n2 has 0 inodes left of 65 536, too few to take appends",
    ],
    [
      "a disk that is full",
      "disk",
      cluster({ metrics: { n2: DISK.replace("low 0", "low 1") } }),
      "critical: n2 has 48.8 KiB left of 97.7 KiB, too little to take appends",
    ],
    [
      "corruption",
      "corruption",
      cluster({ metrics: { n2: "balsa_raft_damaged 1\n" } }),
      "warning: n2 has a corrupt entry that is not repaired yet",
    ],
    [
      "a certificate that expires within a month",
      "certificates",
      cluster({ metrics: { n2: expiring("node", 864_000) } }),
      "warning: the certificate of n2 expires in 10d",
    ],
    [
      "a Kafka port that only some nodes have",
      "kafka",
      cluster({ down: ["n3"], status: { n1: { kafkaAddress: "a:1" } } }),
      "warning: the Kafka port is closed at n2, so Kafka clients wait for the logs that are " +
        "led there",
    ],
    [
      "one Kafka address for two nodes",
      "kafka",
      cluster({
        down: ["n3"],
        status: { n1: { kafkaAddress: "a:1" }, n2: { kafkaAddress: "a:1" } },
      }),
      "warning: n1 and n2 send Kafka clients to the same address, a:1",
    ],
    [
      "a certificate that has expired",
      "certificates",
      cluster({ metrics: { n2: expiring("node", -5) } }),
      "critical: the certificate of n2 has expired",
    ],
    [
      "that a node does not show its metrics",
      "disk",
      cluster({ metrics: { n2: new LogError("UNAVAILABLE", "an older program") } }),
      "unknown: n2 does not say: an older program",
    ],
  ])("%s", (_, name, observed, sentence) => {
    expect(found(name, observed)).toEqual([sentence]);
  });
});

describe("stopping a node", () => {
  it("is allowed when a majority remains, and also when the node is already down", () => {
    expect(mayStop(cluster(), "n1")).toMatch(/^n2 and n3 go on without n1; no other voter may/);
    expect(mayStop(cluster({ down: ["n3"] }), "n3")).toMatch(/^n1 and n2 go on/);
    const five = cluster({ members: { n4: "voter", n5: "voter" } });
    expect(mayStop(five, "n1")).toBe("n2, n3, n4 and n5 go on without n1; 1 more may fail");
  });

  it("is not allowed on the word of a needed voter whose metrics cannot be read", () => {
    const observed = cluster();
    const metrics = new Map(observed.metrics).set("n3", new LogError("TIMEOUT", "no answer"));
    expect(mayStop({ ...observed, metrics }, "n1")).toMatchObject([{ level: "unknown" }]);
  });

  it("is allowed with a warning if the caller only lacks the right to the metrics", () => {
    const denied = new LogError("PERMISSION_DENIED", "this call needs the right read or inspect");
    const withError = (n3: LogError) => mayStop(cluster({ metrics: { n2: denied, n3 } }), "n1");
    expect(withError(denied)).toMatchObject([{ level: "warning", advisory: true }]);
    expect(withError(new LogError("TIMEOUT", "no answer"))).toMatchObject([{ level: "unknown" }]);
  });

  it("is allowed when the node does not vote", () => {
    const observed = cluster({ down: ["n3"], members: { n4: "learner" } });
    expect(mayStop(observed, "n4")).toMatch(/^n4 does not vote/);
  });

  it.each<readonly [string, ClusterObservation]>([
    ["n3 is down", cluster({ down: ["n3"] })],
    ["n3 is far behind", cluster({ lacks: { n3: 4000 } })],
    [
      "n3 needs a snapshot",
      cluster({
        status: { n1: { peers: [{ nodeId: "n3", matchIndex: LAST, state: "snapshot" }] as never } },
      }),
    ],
    ["n3 does not follow n1", cluster({ status: { n3: { leaderId: "" } } })],
    ["n3 does not vote", cluster({ status: { n3: { role: "nonVoter" } } })],
    ["n3 has a full disk", cluster({ metrics: { n3: "balsa_disk_low 1\n" } })],
    [
      "n3 has a disk that hangs",
      cluster({ status: { n3: { problems: problemsOf({ diskStalled: "it hangs" }) } } }),
    ],
    ["n3 may need n2 to repair an entry", cluster({ metrics: { n3: "balsa_raft_damaged 1\n" } })],
  ])("is refused when %s", (reason, observed) => {
    const what = `the log would stop without n2: ${reason}`;
    expect(mayStop(observed, "n2")).toEqual([expect.objectContaining({ level: "critical", what })]);
  });

  it("is refused while the members change, or while no node leads", () => {
    const changing = cluster({ members: { n4: "becomes a voter" } });
    expect(mayStop(changing, "n2")).toMatchObject([{ what: "the members are changing" }]);
    const stopped = cluster({ status: { n1: { role: "follower", leaderId: "" } } });
    expect(mayStop(stopped, "n2")).toMatchObject([
      { what: expect.stringMatching(/no node leads$/) },
    ]);
  });
});

describe("balsa check", () => {
  let single: SingleNode;
  beforeAll(async () => {
    single = await SingleNode.start();
  });
  afterAll(() => single[Symbol.asyncDispose]());

  it("exits with 0 when healthy, and with 5 when the only node must not stop", async () => {
    const well = await single.balsa(["check", "--json"]);
    const results = JSON.parse(well.stdout.toString()) as readonly { readonly name: string }[];
    expect(results.map(({ name }) => name)).toEqual(OF_EVERY_CLUSTER);
    expect(well).toMatchObject({ code: 0, stderr: "" });
    const stop = await single.balsa(["check", "--stop", "n1"]);
    expect(stop.code).toBe(5);
    expect(stop.stdout.toString()).toContain("without n1 there is no majority");
    expect(await single.balsa(["check", "--stop", "n9"])).toMatchObject({ code: 3 });
  });

  it("ends its table with the verdict, but adds no line to -w simple", async () => {
    const linesOf = async (...flags: string[]) =>
      (await single.balsa(["check", ...flags])).stdout.toString().trimEnd().split("\n");

    expect((await linesOf()).at(-1)).toBe("the cluster is healthy");
    expect((await linesOf("--stop", "n1")).at(-1)).toBe("do NOT stop n1");
    expect(await linesOf("-w", "simple")).toHaveLength(OF_EVERY_CLUSTER.length);
  });

  it("prints a line with performance data for Nagios, and has its exit codes", async () => {
    const well = await single.balsa(["check", "--format", "nagios"]);
    expect(well.code).toBe(0);
    expect(well.stdout.toString()).toMatch(/^BALSA OK - leader: n1 leads .* \| up=1;;;0;1 lag=0;/);
    const stop = await single.balsa(["check", "--format", "nagios", "--stop", "n1"]);
    expect(stop).toMatchObject({ code: 2, stderr: "" });
    const nobody = await single.balsa([
      "check",
      "--format",
      "nagios",
      "--endpoints",
      "localhost:1",
    ]);
    expect(nobody).toMatchObject({ code: 2, stderr: "" });
    expect(nobody.stdout.toString()).toMatch(/^BALSA CRITICAL - cannot connect to localhost:1/);
  });
});

it("says what a node waits for before the cluster bootstrap", async () => {
  const directory = temporaryFolder();
  const [address = "", ...others] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  const clients = ["--clients", `n1=${address},n2=${others[0]}`];
  const voters = ["--node-id", "n1", "--voters", `n1=${others[1]},n2=${others[2]}`];
  const node = new RunningBalsa(["start", "--data-dir", directory, ...voters, ...clients]);
  onTestFinished(async () => {
    node.child.kill("SIGKILL");
    await node.finished;
  });
  await node.says("serves clients at");
  const { code, stdout } = await balsa(["check", "--endpoints", address]);
  expect([code, stdout.toString()]).toEqual([5, expect.stringContaining("n1 does not take part")]);
  expect(stdout.toString()).not.toContain("rescue");
  expect(stdout.toString()).toMatch(
    /\nthe cluster did NOT pass these checks: leader, members.*\n$/,
  );
});

describe("the checks with named logs", () => {
  const withLogs = (
    ofDefault: ClusterObservation,
    logs: Readonly<Record<string, ClusterObservation>>,
  ): ClusterObservation => ({
    ...ofDefault,
    named: Object.entries(logs).map(([name, log]) => ({ name, ...log })),
  });

  it("do not let a node stop if any log needs it", () => {
    const behind = cluster({ lacks: { n3: 2000 } });
    const seen = withLogs(cluster(), { a: cluster(), orders: behind });
    expect(inEveryLog((log) => mayStop(log, "n2"))(seen)).toMatchObject([
      { level: "critical", what: "log orders: the log would stop without n2: n3 is far behind" },
    ]);
    expect(inEveryLog((log) => mayStop(log, "n3"))(seen)).toMatch(/the 2 other logs are well too$/);
  });

  it("have one finding for a node that is behind in many logs, by different amounts", () => {
    const lacking = (n3: number) => cluster({ lacks: { n3 } });
    const seen = withLogs(cluster(), { a: lacking(2000), b: lacking(3000), c: lacking(4000) });
    expect(inEveryLog(CHECKS["lag"]!)(seen)).toMatchObject([
      { what: "log a: n3 lacks 2 000 entries; likewise in logs b and c" },
    ]);
  });

  it("report each finding once, and name the log in the suggested command", () => {
    const down = cluster({ down: ["n3"] });
    const astray = cluster({ down: ["n3"], status: { n2: { leaderId: "" } } });
    const seen = withLogs(down, { a: astray, b: astray, c: astray, d: astray, e: down });
    expect(inEveryLog(CHECKS["members"]!)(seen)).toMatchObject([
      { what: "n3 does not answer: connection refused at n3:7101" },
      {
        what: "logs a, b, c and 1 more: n2 does not follow n1",
        fix: expect.stringContaining("--log a"),
      },
    ]);
  });
});
