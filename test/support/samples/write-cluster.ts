// Lets a release write one cluster of its sample.
import { cpSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import {
  type ConfigOptions,
  configureInitialNodes,
  configureJoiner,
} from "../../../src/testing/chaos/process-config.ts";
import type { Client } from "../../../src/index.ts";
import { balsa } from "../../cli/run-balsa.ts";
import { BilledOrders } from "../billed-orders.ts";
import { openJobs } from "../open-jobs.ts";
import { PreviousRelease } from "../previous-release.ts";
import { Reminders } from "../reminders.ts";
import { eventually, LONG_RETRY } from "../until.ts";
import { contentsOf, logOf, membersOf } from "./contents.ts";
import { fillLogs } from "./fill-logs.ts";
import { has, journaledLogs, type Release, type SampleCluster } from "./releases.ts";
import { configOf, endsInJournals, type ExpectedCluster } from "./sample.ts";
import { type ExpectedTopics, fillTopics, lagsOf, TOPICS } from "./topics.ts";

/** Nodes contact their stored addresses. No test listens at this one, so none is disturbed. */
const HOST = "127.0.0.77";
/** A lock names a process, and the reserve has only random bytes. A node makes both again. */
const LEFT_OUT = /^(LOCK|RESERVE|\.#balsa-owner)/;

export interface Writing {
  readonly release: Release;
  /** The folder in which the release runs. */
  readonly work: string;
  /** The folder that becomes the archive. */
  readonly draft: string;
}

/** Configures nodes in the folder `name` of `work`, and starts none. */
export async function nodesIn(work: string, name: string, size: number, config: ConfigOptions) {
  const nodes = await ProcessCluster.create({ ...config, directory: join(work, name), size });
  const moved = (address: string): string => address.replace("127.0.0.1", HOST);
  nodes.nodes = nodes.nodes.map((one) => {
    return { ...one, peer: moved(one.peer), client: moved(one.client) };
  });
  configureInitialNodes(nodes.nodes, config);
  return nodes;
}

/** Copies the folders below `name` into the draft. */
export function keep({ work, draft }: Writing, name: string): void {
  for (const entry of readdirSync(join(work, name), { withFileTypes: true })) {
    if (!entry.isDirectory()) continue;
    cpSync(join(work, name, entry.name), join(draft, name, entry.name), {
      recursive: true,
      filter: (path) => !LEFT_OUT.test(basename(path)),
    });
  }
}

export function keepExpected({ draft }: Writing, name: string, expected: object): void {
  writeFileSync(join(draft, name, "expected.json"), JSON.stringify(expected));
}

export async function writeCluster(writing: Writing, cluster: SampleCluster): Promise<void> {
  const { release, work } = writing;
  const build = new PreviousRelease(release.commit);
  const old = await build.library();
  const config = configOf(release, cluster, work);
  await using nodes = await nodesIn(work, cluster.name, cluster.size, config);
  mkdirSync(join(nodes.directory, "store"));

  const [n1, n2, n3] = nodes.nodes;
  const changesMembers = has(release, "members") && n1 && n2 && n3;
  if (changesMembers) {
    configureInitialNodes([n1, n2], config);
    configureJoiner(n3, [n1, n2], config);
  }
  await nodes.startAll(build.program);
  await using client = await old.connect({ endpoints: nodes.endpoints, retry: LONG_RETRY });
  if (changesMembers) await changeMembers(client, n3.peer);

  const [orders, reminders] = [new BilledOrders(nodes), new Reminders(nodes)];
  const round = async (): Promise<void> => {
    if (has(release, "queues")) await orders.round(old);
    if (has(release, "partitions")) await reminders.round(old);
  };
  await fillLogs({ client, old, release, cluster });
  if (has(release, "copiedLogs")) await run(nodes, build.program, "log", "copy", "prices", "copy");
  await round();
  await using _worker = has(release, "queues") ? await openJobs(client) : undefined;

  const hasBackup = has(release, "backups");
  const backups = join(nodes.directory, "backups");
  if (hasBackup) await run(nodes, build.program, "backup", "create", backups);
  const backedUp = hasBackup ? await contentsOf(client, old, release) : undefined;
  if (has(release, "queues")) await eventually("a key file", () => hasKeyFile(nodes));
  await round();

  // Records stay in the journal for half a second, so a busy machine may need several attempts.
  let attempt = 0;
  await eventually("records that only the journal has", async () => {
    await appendAndKill(nodes, client, release, attempt++);
    const isDone = !has(release, "journal") || (await endsInJournals(nodes, release));
    if (isDone) keep(writing, cluster.name);
    await nodes.startAll(build.program);
    return isDone;
  });

  const killed = await eventually("the nodes have opened all logs", () =>
    contentsOf(client, old, release).catch((error: unknown) => {
      if (old.LogError.from(error).code === "UNAVAILABLE") return undefined;
      throw error;
    }),
  );
  const expected: ExpectedCluster = {
    killed,
    ...(backedUp && { backedUp }),
    ...(has(release, "members") && { members: await membersOf(client) }),
    dueTimes: reminders.dueTimes,
  };
  keepExpected(writing, cluster.name, expected);
}

export async function writeTopics(writing: Writing): Promise<void> {
  const { release, work } = writing;
  const build = new PreviousRelease(release.commit);
  const old = await build.library();
  await using nodes = await nodesIn(work, TOPICS.name, 1, configOf(release, TOPICS, work));
  mkdirSync(join(nodes.directory, "store"));
  await nodes.startAll(build.program);
  await using client = await old.connect({ endpoints: nodes.endpoints, retry: LONG_RETRY });

  await fillTopics(client, nodes);
  await run(nodes, build.program, "backup", "create", join(nodes.directory, "backups"));
  const contents = await contentsOf(client, old, release);
  const expected: ExpectedTopics = { contents, lags: await lagsOf(client) };
  await nodes.kill("n1");
  keep(writing, TOPICS.name);
  keepExpected(writing, TOPICS.name, expected);
}

/** n3 joins and votes, n4 is added and removed, and n1 is the preferred leader. */
async function changeMembers({ admin }: Client, peerAddress: string): Promise<void> {
  await admin.preferLeaders(["n1"]);
  await admin.addMember({ nodeId: "n4", peerAddress: `${HOST}:7204` });
  await admin.removeMember("n4");
  await admin.addMember({ nodeId: "n3", peerAddress }, { autoPromote: true });
  await eventually("n3 votes", async () =>
    (await admin.members()).every(({ role }) => role === "voter"),
  );
}

/** Runs a command of the release's program against the nodes. */
export async function run({ endpoints }: ProcessCluster, program: string, ...words: string[]) {
  const flags = ["--endpoints", endpoints.join(), "--timeout", "4m"];
  const { code, stderr } = await balsa([...words, ...flags], { program });
  if (code !== 0) throw new Error(`balsa ${words.join(" ")} has failed: ${stderr}`);
}

function hasKeyFile(nodes: ProcessCluster): boolean {
  const { dataDirectory } = nodes.node("n1");
  const paths = readdirSync(dataDirectory, { recursive: true, encoding: "utf8" });
  return paths.some((path) => path.endsWith(".keys"));
}

async function appendAndKill(nodes: ProcessCluster, client: Client, release: Release, at: number) {
  const producers = journaledLogs(release).map((name) => logOf(client, name).producer());
  // A release creates the journal of a named log only after its first records.
  for (let round = 0; round < 5; round++) {
    const record = { key: `last-${at}-${round}`, value: Buffer.from("before the kill") };
    await Promise.all(producers.map((producer) => producer.append(record)));
  }
  await Promise.all(nodes.nodeIds.map((nodeId) => nodes.kill(nodeId)));
}
