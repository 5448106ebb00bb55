import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { unpackRsyslog } from "../../scripts/kafka-clients/clients.ts";
import { BALSA, ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { balsaAt } from "../support/cluster-commands.ts";
import { eventually } from "../support/until.ts";
import { adapted, blocksOf } from "./pages.ts";

const PAGE = "docs/guide/log-shippers.md";

function fileWith(words: string): string {
  return blocksOf(PAGE).find(({ text }) => text.includes(words))?.text ?? "";
}

/** Stands for a service of systemd, which signals all processes of a service together. */
class Service implements AsyncDisposable {
  readonly #program: string;
  readonly #words: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  #child: ChildProcess | undefined;

  constructor(program: string, words: readonly string[], env: NodeJS.ProcessEnv = {}) {
    this.#program = program;
    this.#words = words;
    this.#env = { ...process.env, ...env };
  }

  start(): void {
    this.#child = spawn(this.#program, this.#words, { env: this.#env, detached: true });
    this.#child.stderr?.resume();
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    const child = this.#child;
    if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
    process.kill(-child.pid, signal);
    // The output closes when the last process of the group has ended.
    await once(child, "close");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop("SIGKILL");
  }
}

/** Returns an rsyslogd with the page's rules. It reads one socket, and copies all to `seen`. */
function rsyslogIn(directory: string): Service {
  const { folder, libraries } = unpackRsyslog();
  const path = (name: string): string => join(directory, name);
  const config = [
    `global(workDirectory="${directory}" processInternalMessages="on")`,
    'module(load="imuxsock" sysSock.use="off")',
    `input(type="imuxsock" socket="${path("socket")}")`,
    adapted(fileWith('type="omfile"'), { "/var/spool/balsa": path("spool") }),
    `action(type="omfile" file="${path("seen")}")`,
  ];
  writeFileSync(path("rsyslog.conf"), config.join("\n"));

  const words = ["-n", "-i", path("pid"), "-f", path("rsyslog.conf"), "-M", `${libraries}/rsyslog`];
  return new Service(join(folder, "usr/sbin/rsyslogd"), words, { LD_LIBRARY_PATH: libraries });
}

/** Returns the page's script, in a loop that stands for `Restart=always`. */
function shipperOf({ directory, endpoints }: ProcessCluster): Service {
  const script = adapted(fileWith("ship() {"), {
    "/usr/local/bin/balsa": `"${process.execPath}" "${BALSA}"`,
    "/var/spool/balsa": join(directory, "spool"),
    "10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101": endpoints.join(),
  });
  return new Service("sh", ["-c", 'while :; do sh -c "$0"; sleep 1; done', script]);
}

const numbersIn = (text: string): number[] => (text.match(/(?<=line-)\d+/g) ?? []).map(Number);

describe("The manual's recipe for rsyslog", () => {
  it("stores each line once and in order, through restarts during an outage", async () => {
    await using cluster = await ProcessCluster.start({ size: 1 });
    await balsaAt(cluster, "log", "create", "web");
    const path = (name: string): string => join(cluster.directory, name);
    const stored = async (): Promise<number[]> =>
      numbersIn(await balsaAt(cluster, "tail", "--log", "web", "-o", "start", "-e"));

    // Two earlier days have left their files, and one of those has changed a moment ago.
    const [old, recent] = [path("spool/2020-01-01"), path("spool/2020-01-02")];
    mkdirSync(path("spool"));
    writeFileSync(old, "line-0\n");
    utimesSync(old, 0, 0);
    writeFileSync(recent, "line-1\n");

    let sent = 2;
    const send = async (): Promise<void> => {
      await eventually("rsyslog's socket", () => existsSync(path("socket")));
      const input = Array.from({ length: 100 }, () => `line-${sent++}\n`).join("");
      execFileSync("logger", ["--socket", path("socket"), "--socket-errors=on"], { input });
      const seen = (): number[] => numbersIn(readFileSync(path("seen"), "utf8"));
      await eventually("the lines at rsyslog", () => seen().includes(sent - 1));
    };
    const shipped = () =>
      eventually("the last line in the log", async () => (await stored()).includes(sent - 1));

    writeFileSync(path("seen"), "");
    await using rsyslog = rsyslogIn(cluster.directory);
    await using shipper = shipperOf(cluster);
    rsyslog.start();
    shipper.start();
    await send();
    await shipped();
    expect([old, recent].filter(existsSync)).toEqual([recent]);

    await cluster.kill("n1");
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      await send();
      await Promise.all([rsyslog.stop(), shipper.stop(signal)]);
      rsyslog.start();
      shipper.start();
    }
    await send();

    await cluster.startAll();
    await shipped();
    expect(await stored()).toEqual(Array.from({ length: sent }, (_, number) => number));
  });
});
