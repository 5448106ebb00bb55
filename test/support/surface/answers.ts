import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import { balsaAt } from "../cluster-commands.ts";
import { untilSettled } from "../cluster-state.ts";
import { BALSA, balsa, RunningBalsa, type RunOptions } from "../../cli/run-balsa.ts";
import { TemporaryCluster } from "../../cli/temporary-cluster.ts";
import { eventually } from "../until.ts";
import type { Surface } from "./surface.ts";

/** Commands that print JSON, in an order in which each has something to show. */
const WRITING = [
  "wait --for healthy",
  "append -k a -H source=shop one",
  "append --producer import --sequence 0 two",
  "append -K : b:three",
  "segments roll",
  "append four",
  "snapshot trigger",
  "append five",
];
/** Metrics get the label `log` once a named log exists, so the pages are read before and after. */
const WRITING_NAMED = [
  "log create orders cleanup.policy=compact",
  "log create unused",
  "append --log orders -k a one",
  "tail --log orders --group shipping -o start -n 1",
  "wait --for healthy --timeout 4m",
];
const READING_NAMED = [
  "log list",
  "log describe orders",
  "tail --log orders -o start -e",
  "kv get --log orders a",
  "group list --log orders",
  "status --log orders",
  "segments list --log orders",
  "config get --log orders",
  "members list",
  "check",
  "verify ./n1",
  "backup create ./named-backups",
  "backup list ./named-backups",
  "backup verify ./named-backups",
  "restore ./named-backups --data-dir ./named-restored",
  "log delete unused --yes",
];
/** These commands create a queue with two parked jobs, a key index and a Kafka group. */
const WRITING_QUEUES = [
  "log create jobs key.index=true",
  "append --log jobs -k a one two",
  "queue work send --log jobs --max-attempts 1 --until-empty -- false",
  "group seek packing --create --kafka --log jobs --to start",
  "wait --for healthy --timeout 4m",
];
const READING_QUEUES = [
  "queue list --log jobs",
  "queue describe send --log jobs",
  "log describe jobs",
  "tail --log jobs -k a -o start -e",
  "kv get --log jobs a",
  "group list --log jobs",
  "group describe packing --kafka --log jobs",
  "group delete packing --kafka",
  "queue retry send 0 --log jobs",
  "queue drop send --parked --yes --log jobs",
  "queue delete send --yes --log jobs",
  "restore ./named-backups --data-dir ./planned --dry-run",
];
/**
 * These commands create a topic with partitions, and a queue with a dead letter and a delayed job.
 */
const WRITING_PARTITIONS = [
  "log create clicks --partitions 2",
  "log extend clicks --partitions 3",
  "append --log clicks@1 -k a one",
  "append --log clicks@1 --delay 1h two",
  "queue work remind --log clicks@1 --max-attempts 1 --dead-letters jobs --until-empty -- false",
  "queue set remind --log clicks@1 --window 1000 --rate 10/s",
  "queue pause remind --log clicks@1",
  "group seek counting --create --kafka --topic clicks --to start",
  "wait --for healthy --timeout 4m",
];
const READING_PARTITIONS = [
  "log list",
  "log describe clicks",
  "config get --log clicks",
  "tail --log clicks@1 -o start -e",
  "queue list --log clicks@1",
  "queue describe remind --log clicks@1",
  "group describe counting --kafka",
  "queue resume remind --log clicks@1",
  "queue redrive remind --log clicks@1 --dry-run",
  "queue redrive remind --log clicks@1 --yes",
  "queue retry remind --delayed --log clicks@1",
  "log delete clicks --yes",
];
/** These commands name a whole topic. The keys a, b and c do not all have the same partition. */
const WRITING_TOPIC = [
  "log create rides --partitions 3 key.index=true",
  "append --log rides -K : a:one b:two c:three",
  "tail --log rides --group model -o start -n 3",
  "queue work bill --log rides --max-attempts 1 --until-empty -- false",
  "segments roll --log rides",
  "snapshot trigger --log rides",
  "wait --for healthy --timeout 4m",
];
const READING_TOPIC = [
  "tail --log rides -o start -e",
  "status --log rides",
  "segments list --log rides",
  "snapshot list --log rides",
  "leader show --log rides",
  "group list --log rides",
  "group describe model --log rides",
  "group seek model --log rides --to start --new-filter",
  "queue list --log rides",
  "queue describe bill --log rides",
  "queue retry bill --parked --log rides",
  "kv put --log rides a four",
  "kv get --log rides a",
  "kv ls --log rides",
  "kv del --log rides a",
  "log copy rides rides-with-readers --dry-run",
  "log copy rides rides-test --without-readers",
  "config set key.routing=any --log rides",
  "log extend rides --partitions 4 --yes",
];
const READING = [
  "tail -o start -e",
  "tail --group billing -o start -n 1",
  "get 0",
  "group list",
  "producer list",
  "group describe billing",
  "group seek billing --to start",
  "status",
  "check",
  "leader show",
  "members list",
  "segments list",
  "segments list ./n1",
  "segments info 0",
  "segments retention",
  "segments plan --write-rate 5MB/s --retention 7d",
  "snapshot list",
  "snapshot info ./n1",
  "snapshot verify ./n1",
  "why entry 3",
  "config get",
  "config print --config n1.yaml",
  "config print --config n1.yaml --origins",
  "dump ./n1 --records",
  "verify ./n1",
  "backup create ./backups",
  "backup list ./backups",
  "backup verify ./backups",
  "backup prune ./backups --keep 1",
  "restore ./backups --data-dir ./restored",
  "repair ./restored/n1",
  "certs create n1 --dir ./certs",
  "certs list --dir ./certs",
  "context list",
  "chaos list",
  "trace --event leader",
  "sim run --duration 1s --faults none --trace run.ndjson",
  "sim replay run.ndjson",
  "trace run.ndjson --event leader",
  "version",
  "upgrade",
  "group delete billing",
  "producer delete import",
  "leader prefer --none",
  "segments trim --before-offset 1 --yes",
  "config set cleanup.policy=compact --yes",
  "kv put a one",
  "kv get a",
  "kv ls",
  "kv del a",
  "leader transfer",
  "leader history",
];
/** Commands for a supervised cluster. */
const SUPERVISED = [
  "wait --for healthy --timeout 4m",
  "cluster status",
  "cluster pause n1",
  "cluster resume n1",
  "cluster kill n2",
  "cluster restart n2",
  "wait --for healthy --timeout 4m",
  "chaos run pause.yaml --duration 1s",
  "cluster kill n1 --at job.dealt --detach",
  "cluster down",
];
/** These commands need a cluster with proxies, and run before all other commands. */
const ISOLATING = ["wait --for healthy --timeout 4m", "cluster isolate n3", "cluster heal"];
/** Commands that fail. Their exit codes are part of the public surface. */
const FAILING = ["tail -n abc", "tail --no-such-flag", "get 999999", "verify ./nothing"];
const SCENARIO =
  "summary: A pause\ncalm: 100ms\nfaults: [{ do: pause, node: follower, for: 100ms }]\n";
const PROGRAM = "dist/bin/balsa.js";

const REQUESTS = [
  "GET /",
  "GET /livez",
  "GET /readyz",
  "GET /metrics",
  "POST /records",
  "GET /records?from=0&limit=1&consistency=local",
  "GET /records?from=abc",
];
const REQUESTS_NAMED = [
  "GET /metrics",
  "GET /logs/orders/records?from=0&limit=1",
  "GET /logs/orders/records?from=abc",
];
const REQUESTS_QUEUES = ["GET /metrics", "GET /logs/jobs/records?key=a&from=newest&limit=1"];
const REQUESTS_PARTITIONS = ["GET /metrics", "GET /logs/clicks@1/records?from=0&to=2"];
const REQUESTS_TOPIC = [
  "POST /logs/rides/records?key=a",
  "GET /logs/rides/records?from=start&limit=1",
];

/** Adds the JSON, pages and metrics that the commands and three nodes of `root` produce. */
export async function addAnswers(surface: Surface, root: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "balsa-surface-"));
  // An election would add series and keys that the next run does not have.
  // Rare heartbeats save the CPU time of nodes that mostly wait.
  const settings = { "raft.election-timeout": "3500ms-7s", "raft.heartbeat-interval": "500ms" };
  const hasQueues = existsSync(join(root, "src/cli/commands/queue.ts"));
  await using cluster = await ProcessCluster.create({
    directory,
    settings,
    http: true,
    kafka: hasQueues,
  });
  const addresses = cluster.nodes.map(({ http }) => http);
  await cluster.startAll(join(root, PROGRAM));
  const env = { BALSA_ENDPOINTS: cluster.endpoints.join() };
  const run = (lines: readonly string[]) => addJson(surface, root, lines, { cwd: directory, env });
  await balsaAt(cluster, "wait", "--for", "healthy");
  await run(WRITING);
  await untilSettled(cluster);
  for (const address of addresses) await addPages(surface, address, REQUESTS);
  await run([...FAILING, ...READING]);
  if (!existsSync(join(root, "src/cli/commands/log.ts"))) return;
  await run(WRITING_NAMED);
  for (const address of addresses) await addPages(surface, address, REQUESTS_NAMED);
  await run(READING_NAMED);
  if (!hasQueues) return;
  await run(WRITING_QUEUES);
  for (const address of addresses) await addPages(surface, address, REQUESTS_QUEUES);
  await run(READING_QUEUES);
  if (!existsSync(join(root, "src/cli/commands/queue-redrive.ts"))) return;
  await run(WRITING_PARTITIONS);
  for (const address of addresses) await addPages(surface, address, REQUESTS_PARTITIONS);
  await run(READING_PARTITIONS);
  if (!existsSync(join(root, "src/cli/commands/trace-messages.ts"))) return;
  await addMessages(surface, { env, program: join(root, PROGRAM) });
  await run(WRITING_TOPIC);
  for (const address of addresses) await addPages(surface, address, REQUESTS_TOPIC);
  await run(READING_TOPIC);
}

/** Adds the lines that `trace --messages` prints for an append and its answer. */
async function addMessages(surface: Surface, where: RunOptions): Promise<void> {
  const watching = new RunningBalsa(["trace", "--messages", "--json", "--timeout", "4m"], where);
  try {
    await watching.says("watching the messages");
    await balsa(["append", "-k", "a", "seven"], where);
    await watching.says('"type":"AppendEntries"');
    await watching.says('"success":true');
  } finally {
    watching.child.kill("SIGINT");
  }

  const { stdout } = await watching.finished;
  for (const value of valuesIn(stdout.toString())) {
    surface.addKeys("json `trace --messages`", value);
  }
}

/** Adds the answers of the commands that talk to the supervisor of the program in `root`. */
export async function addSupervised(surface: Surface, root: string): Promise<void> {
  await using cluster = await TemporaryCluster.create();
  const program = join(root, PROGRAM);
  const procfile = cluster.path("Procfile");
  writeFileSync(procfile, readFileSync(procfile, "utf8").replaceAll(BALSA, program));
  writeFileSync(cluster.path("pause.yaml"), SCENARIO);
  const where = { cwd: cluster.directory };
  const hasProxies = existsSync(join(root, "src/server/peer-proxies.ts"));
  const up = ["cluster", "up", ...(hasProxies ? ["--proxies"] : [])];
  if (existsSync(join(root, "src/common/failpoints.ts"))) up.push("--failpoints");
  const supervisor = spawn(process.execPath, [program, ...up], {
    ...where,
    stdio: "ignore",
  });
  try {
    await eventually("the file of the supervisor", () => cluster.hasFile);
    await addJson(surface, root, [...(hasProxies ? ISOLATING : []), ...SUPERVISED], where);
  } finally {
    supervisor.kill();
  }
}

async function addJson(
  surface: Surface,
  root: string,
  lines: readonly string[],
  where: RunOptions,
): Promise<void> {
  for (const line of lines) {
    const words = line.replace(/ -- |$/, " --json$&").split(" ");
    const { code, stdout, stderr } = await balsa(words, { ...where, program: join(root, PROGRAM) });
    const fails = FAILING.includes(line);
    if (fails) surface.add(`exit code of \`${line}\``, String(code));
    for (const value of valuesIn(fails ? stderr : stdout.toString())) {
      surface.addKeys(`json \`${line}\``, withoutChance(value));
    }
  }
}

/** Drops the keys of a simulation or a chaos run whose contents depend on chance. */
function withoutChance(value: unknown): unknown {
  if (typeof value !== "object" || value === null || !("faults" in value)) return value;
  const ofChance = ["faults", "rareStates", "skipped"].filter((key) => key in value);
  return { ...value, ...Object.fromEntries(ofChance.map((key) => [key, null])) };
}

/** Parses one JSON value, or one object per line. */
function valuesIn(text: string): unknown[] {
  try {
    return [JSON.parse(text)];
  } catch {
    return text
      .split("\n")
      .flatMap((line) => (line.startsWith("{") ? [JSON.parse(line) as unknown] : []));
  }
}

async function addPages(
  surface: Surface,
  address: string,
  requests: readonly string[],
): Promise<void> {
  for (const request of requests) {
    const [method = "", path] = request.split(" ");
    const body = method === "POST" ? "six\n" : null;
    const response = await fetch(`http://${address}${path}`, { method, body });
    const text = await response.text();
    const [type = ""] = (response.headers.get("content-type") ?? "").split(";");
    surface.add(`route ${request}`, String(response.status), type);
    if (type.includes("json")) {
      for (const value of valuesIn(text)) surface.addKeys(`json \`${request}\``, value);
    }
    if (path === "/metrics") addMetrics(surface, text);
  }
}

/** Adds each metric with its type and the names of its labels. */
function addMetrics(surface: Surface, page: string): void {
  let owner = "";
  for (const line of page.split("\n")) {
    const [, name, type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? [];
    if (type !== undefined) surface.add((owner = `metric ${name}`), type);
    else if (!line.startsWith("#")) {
      surface.add(owner, ...(line.match(/(?<=[{,])\w+=(?=")/g) ?? []));
    }
  }
}
