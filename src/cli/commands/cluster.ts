import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ClusterConnection } from "../connection/cluster-connection.ts";
import { defineCommand } from "../command.ts";
import { currentContext, LOCAL } from "../connection/contexts.ts";
import { EXIT, Failure } from "../failure.ts";
import { type OutputFormat, printObject } from "../output/output.ts";
import { PROGRAM } from "../../server/package-files.ts";
import { localAddress } from "../connection/project.ts";
import { folderOfClusterAt } from "../supervisor/cluster-elsewhere.ts";
import { askSupervisor, findSupervisor, noClusterHere } from "../supervisor/control.ts";
import {
  type ClusterFile,
  clusterFilePath,
  lastRunPath,
  readClusterFile,
  removeClusterFile,
} from "../supervisor/cluster-file.ts";
import {
  type LocalCluster,
  procfileFlag,
  readLocalCluster,
  requireFreePorts,
} from "../supervisor/local-cluster.ts";
import { LocalFailpoints } from "../supervisor/local-failpoints.ts";
import { LocalNetwork } from "../supervisor/local-network.ts";
import { setupCommands } from "../supervisor/messages.ts";
import { requireNoOtherTool } from "../supervisor/other-tool.ts";
import { stopOrphans, untilExited } from "../supervisor/processes.ts";
import { removeData, requireAsLastRun, requireNamedOrKnown } from "../supervisor/remove-data.ts";
import { Supervisor } from "../supervisor/supervisor.ts";
import { confirm, say, sayWhileWaiting } from "../output/terminal.ts";
import { onHangup } from "../hangup.ts";
import { downLines } from "../supervisor/failed-start.ts";
import { onCtrlC, onStopSignal } from "../stop-signals.ts";
import { requireEnvFileApplied } from "../supervisor/env-file.ts";
import { hideFromGit, removeGitIgnore } from "../../server/git-ignore.ts";
import { adoptCopiedData, requireOwnAddresses } from "../supervisor/copied-data.ts";

/** The files of a supervisor in `data`, with their unfinished copies. */
const SUPERVISOR_FILES = [
  "cluster.json*",
  "last-run.json*",
  "proxies.json*",
  "failpoints.ndjson",
  "supervisor.log",
];

export const up = defineCommand({
  details:
    "Prints one line for each change of state until Ctrl-C, which stops every node in good\n" +
    "order. A node that is killed or crashes stays down until `balsa cluster restart`. The JSON\n" +
    "logs of the nodes go to node.ndjson in their data directories.\n\n" +
    "A BALSA_* variable with a setting counts for all nodes, and .env is not read. With\n" +
    "--detach, the output goes to data/supervisor.log. The nodes stop if the supervisor is\n" +
    "killed; a paused one stays until the next `balsa cluster up` or `balsa cluster down`.",
  flags: {
    ...procfileFlag,
    detach: {
      alias: "d",
      type: "boolean",
      describe: "Return when there is a leader; `balsa cluster down` stops the cluster",
    },
    fresh: { type: "boolean", describe: "Delete the nodes' data directories first" },
    faults: {
      type: "boolean",
      describe: "Allow `balsa cluster isolate` and `balsa cluster kill --at`, as `npm start` does",
    },
    proxies: {
      type: "boolean",
      describe: "Allow `balsa cluster isolate`, with proxies also in the links that are not cut",
    },
    failpoints: {
      type: "boolean",
      describe: "Allow `balsa cluster kill --at`, which kills a node at a chosen moment",
    },
  },
  examples: [
    ["cluster up", "in the foreground"],
    ["cluster up --detach && balsa append hello", "in a script"],
    ["cluster up --fresh", "with an empty log"],
    ["cluster up --faults", "to partition it, or to kill a node at the worst moment"],
  ],
  async run({ procfile, detach, fresh, faults, proxies, failpoints, writeOut }) {
    const cluster = await readLocalCluster(procfile);
    await requireNoOther(procfile);
    await requireNoneElsewhere(cluster);
    await requireFreePorts(cluster.processes);
    await requireOwnAddresses(cluster);

    const remote = currentContext();
    if (remote !== undefined) {
      say(`commands go to ${remote} and not to this cluster: \`balsa context use ${LOCAL}\``);
    }
    if (cluster.isProcfileForeign) {
      say("the Procfile here starts no node; these are the three that come with Balsa");
    }
    for (const { place, name, doubt, dataDirectory } of cluster.processes) {
      if (doubt !== undefined) {
        say(`${place}: ${doubt}; assuming that ${name} uses ${dataDirectory}`);
      }
    }

    const commands = cluster.processes.map(({ command }) => command);
    requireEnvFileApplied(cluster.directory, commands);

    if (fresh) {
      requireNamedOrKnown(cluster);
      await removeData(cluster);
    }
    await adoptCopiedData(cluster);

    const data = join(cluster.directory, "data");
    mkdirSync(data, { recursive: true });
    await hideFromGit(data, SUPERVISOR_FILES);

    const flags = Object.entries({ faults, proxies, failpoints }).flatMap(([name, isOn]) =>
      isOn ? `--${name}` : [],
    );
    if (detach) return startDetached(cluster, procfile, flags, writeOut);

    const [first] = cluster.processes;
    const connection =
      first?.tls === undefined ? new ClusterConnection() : ClusterConnection.forCommand(first.tls);
    const supervisor = new Supervisor(cluster, connection, () => readLocalCluster(procfile), {
      network: faults || proxies ? new LocalNetwork(cluster.directory, proxies) : undefined,
      failpoints: faults || failpoints ? new LocalFailpoints(cluster.directory) : undefined,
    });

    const stop = (exitCode: number): void => supervisor.stop(exitCode);
    onStopSignal(stop, stop);
    onHangup(() => stop(EXIT.terminated));
    // Remove the file after an unexpected exit too. The nodes notice the exit when their stdin
    // closes.
    process.on("exit", () => removeClusterFile(clusterFilePath(cluster.directory)));

    process.exitCode = await supervisor.run();
  },
});

async function requireNoneElsewhere({ processes }: LocalCluster): Promise<void> {
  const folder = await folderOfClusterAt(processes.map((node) => localAddress(node.listenClient)));
  if (folder === undefined) return;

  throw new Failure(
    EXIT.io,
    "IO",
    `the ports are in use: a cluster runs in ${folder}`,
    "work in that folder, or run `balsa cluster down` there first",
  );
}

async function requireNoOther(procfile: string): Promise<void> {
  const found = await findSupervisor(procfile);
  if (found.kind === "running") {
    throw new Failure(
      EXIT.io,
      "IO",
      `a cluster runs here already (process ${found.file.supervisor.pid})`,
      "see `balsa cluster status`; `balsa cluster down` stops it",
    );
  }
  await requireNoOtherTool(procfile, EXIT.io);
  if (found.kind === "none") return;
  say(`balsa: the last supervisor (process ${found.file.supervisor.pid}) was killed; cleaning up`);
  await cleanUpAfter(found.file, found.path);
}

/** Stops the nodes that a killed supervisor has left running, and removes its cluster file. */
async function cleanUpAfter({ nodes }: ClusterFile, path: string): Promise<void> {
  for (const { pid } of await stopOrphans(nodes.flatMap(({ process }) => process ?? []))) {
    say(
      `balsa: process ${pid} has the id of a former node, but may be another program and is ` +
        `left alone; \`ps -p ${pid}\` shows what it is`,
    );
  }
  removeClusterFile(path);
}

/** Runs `cluster up` again in the background, with its output in data/supervisor.log. */
async function startDetached(
  { processes }: LocalCluster,
  procfile: string,
  faultFlags: readonly string[],
  format: OutputFormat,
): Promise<void> {
  const directory = dirname(resolve(procfile));
  const path = join(directory, "data", "supervisor.log");
  // The log contains the secret address of the page, so it is created again with a private mode.
  rmSync(path, { force: true });
  const log = openSync(path, "w", 0o600);

  const flags = ["--procfile", procfile, ...faultFlags];
  const child = spawn(process.execPath, [PROGRAM, "cluster", "up", ...flags], {
    detached: true,
    stdio: ["ignore", log, log],
  });
  closeSync(log);
  child.unref();

  using _notice = sayWhileWaiting(() => `no node leads yet; see ${path}`);
  onCtrlC(() => {
    say("interrupted; the cluster goes on starting, and `balsa cluster down` stops it");
    process.exit(EXIT.interrupted);
  });

  const giveUp = new AbortController();
  const ended = once(child, "exit").then(([code]) => code as number | null);
  const leader = await Promise.race([awaitLeader(directory, giveUp.signal), ended]);
  giveUp.abort();

  if (leader instanceof Failure) {
    // The other nodes are stopped, so that the command can simply be repeated.
    child.ref();
    child.kill("SIGTERM");
    await ended;
    throw leader;
  }
  if (typeof leader !== "string") {
    throw new Failure(leader ?? EXIT.error, "IO", reasonIn(readFileSync(path, "utf8")));
  }

  const file = readClusterFile(clusterFilePath(directory));
  const endpoints = file?.endpoints ?? [];
  const asked = file && (await askSupervisor(file, { verb: "page", nodes: [] }));
  for (const line of downLines(asked?.nodes ?? [])) say(`balsa: warning: ${line}`);

  const page = asked?.page?.address;
  const setup = setupCommands(processes);
  const kafka = processes.flatMap(({ kafkaAddress }) => kafkaAddress ?? []);
  const text =
    `${leader}\nendpoints ${endpoints.join(",")}\n` +
    (kafka.length === 0 ? "" : `kafka     ${kafka.join(",")}\n`) +
    (page === undefined ? "" : `web UI    ${page}\n`) +
    `log in ${path}; \`balsa cluster down\` stops it` +
    (setup.length === 0 ? "" : `\nto call balsa from this terminal:\n  ${setup.join("\n  ")}`);
  await printObject(format, { leader, endpoints, page, supervisor: file?.supervisor.pid }, text);
}

/** Extracts the error messages of the supervisor and its nodes from the supervisor's log. */
function reasonIn(log: string): string {
  const lines = log.trimEnd().split("\n");
  const errors = lines.filter((line) => line.includes("balsa: "));
  const reasons = errors.map((line) => line.replace(/^(?:[\d:]+ (\S+) +)?balsa: /, "$1 ").trim());
  return reasons.join("\n") || lines.at(-1) || "the supervisor ended at once";
}

const LEADER_TIMEOUT_MS = 60_000;

/**
 * Resolves with a line about the leader, or with the failure of the nodes that an election needs.
 * @throws Failure if no leader is elected within a minute. The cluster keeps running.
 */
async function awaitLeader(
  directory: string,
  signal: AbortSignal,
): Promise<string | Failure | null> {
  const endMs = performance.now() + LEADER_TIMEOUT_MS;
  while (!signal.aborted) {
    const file = readClusterFile(clusterFilePath(directory));
    try {
      const answer = file && (await askSupervisor(file, { verb: "awaitLeader", nodes: [] }));
      if (answer?.lines[0] !== undefined) return answer.lines[0];
    } catch (thrown) {
      if (thrown instanceof Failure && thrown.code === "IO") return thrown;
      // The supervisor waits only briefly for a leader, and nodes start slowly on a busy machine.
      if (performance.now() > endMs) throw thrown;
    }

    if (performance.now() > endMs) {
      throw new Failure(
        EXIT.timeout,
        "TIMEOUT",
        "the supervisor does not answer",
        `see ${join(directory, "data", "supervisor.log")}`,
      );
    }
    await sleep(50);
  }
  return null;
}

const DOWN_TIMEOUT_MS = 30_000;

export const down = defineCommand({
  flags: procfileFlag,
  examples: [["cluster down", "the data stays"]],
  async run({ procfile, writeOut }) {
    const found = await findSupervisor(procfile);
    if (found.kind !== "running") await requireNoOtherTool(procfile);
    if (found.kind === "none") throw await noClusterHere();

    const { supervisor } = found.file;
    if (found.kind === "gone") await cleanUpAfter(found.file, found.path);
    else {
      using _notice = sayWhileWaiting(() => "the nodes are stopping");
      await askSupervisor(found.file, { verb: "down", nodes: [] });
      if (!(await untilExited([supervisor], DOWN_TIMEOUT_MS))) {
        throw new Failure(
          EXIT.timeout,
          "TIMEOUT",
          `the supervisor (process ${supervisor.pid}) still runs after 30 seconds`,
        );
      }
    }

    await printObject(writeOut, { stopped: true }, "all nodes are down; their data stays");
  },
});

export const wipe = defineCommand({
  details:
    "Deletes the data of all nodes, because a single node without its data would come back as\n" +
    "an unknown disk that may not vote. Refuses while the cluster runs. Asks on a terminal,\n" +
    "otherwise needs --yes.",
  flags: {
    ...procfileFlag,
    yes: { alias: "y", type: "boolean", describe: "Do not ask" },
  },
  examples: [["cluster down && balsa cluster wipe --yes", "begin again"]],
  async run({ procfile, yes, writeOut }) {
    const cluster = await readLocalCluster(procfile);
    const found = await findSupervisor(procfile);
    if (found.kind === "running") {
      throw new Failure(
        EXIT.io,
        "IO",
        "the cluster is running: stop it first",
        "`balsa cluster down`",
      );
    }

    requireAsLastRun(cluster);
    const directories = cluster.processes.map(({ dataDirectory }) => dataDirectory);
    if (!yes) {
      await confirm(
        `delete ${directories.join(", ")}?`,
        "nothing was deleted",
        "--yes deletes it without a question",
      );
    }

    if (found.kind === "gone") await cleanUpAfter(found.file, found.path);
    const removed = await removeData(cluster);

    const data = join(cluster.directory, "data");
    rmSync(join(data, "supervisor.log"), { force: true });
    rmSync(lastRunPath(cluster.directory), { force: true });
    // A copy of a project may still have the file of the original's supervisor.
    removeClusterFile(clusterFilePath(cluster.directory));
    await removeGitIgnore(data, SUPERVISOR_FILES);

    const text =
      removed.length === 0 ? "there was nothing to delete" : `deleted ${removed.join(", ")}`;
    await printObject(writeOut, { removed }, text);
  },
});
