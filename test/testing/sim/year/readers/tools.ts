// The commands that look at a log: `dump`, `verify` and `check`.
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { diagnose } from "../../../../../src/cli/health/checks.ts";
import { isFault } from "../../../../../src/cli/health/finding.ts";
import { parseMetrics } from "../../../../../src/cli/health/metrics-page.ts";
import { CHECKED_METRICS } from "../../../../../src/cli/health/observed.ts";
import { exactName } from "../../../../../src/common/partition-name.ts";
import { DATA_DIRECTORY } from "../../../../../src/testing/sim/cluster/sim-log.ts";
import { demand } from "../model.ts";
import type { Site } from "../site.ts";
import type { Seen } from "./oracle.ts";
import type { Read } from "./read.ts";

function balsa(...words: string[]): string {
  const options = { encoding: "utf8", maxBuffer: 1 << 30 } as const;
  const { status, stderr, stdout } = spawnSync(process.execPath, ["bin/balsa", ...words], options);
  demand(status === 0, `balsa ${words[0]} exits with ${status}: ${stderr}`);
  return stdout;
}

/** Runs the real commands on a copy of a running node's files. */
export async function offlineTools(read: Read<Site>): Promise<void> {
  const { log, site } = read;
  const { disk, nodeId: member } = site.oneOf(site.simulation.running);
  const folder = mkdtempSync(join(tmpdir(), "balsa-readers-"));
  using _ = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
  for (const path of disk.files()) {
    mkdirSync(join(folder, dirname(path)), { recursive: true });
    writeFileSync(join(folder, path), disk.readFile(path));
  }
  const [data, keys] = [join(folder, DATA_DIRECTORY), join(folder, "keys")];
  writeFileSync(keys, site.keys.map((key) => Buffer.from(key).toString("hex")).join("\n"));

  balsa("verify", data);
  const keyFlags = site.keys.length > 0 ? ["--encryption-key-file", keys] : [];
  const frames = JSON.parse(
    balsa("dump", data, "--records", "--json", "--log", exactName(log.name), ...keyFlags),
  );
  const seen: Seen[] = frames.flatMap(({ index, records = [], term, timestamp }: never) =>
    records.map((record: Seen) => ({ createTime: null, ...record, index, term, timestamp })),
  );

  // The files lack what only the remote store has, and may still have trimmed records.
  const { segments } = await site.handle(log).admin.segments({ member });
  const local = segments.find(({ state }) => state !== "remote")?.baseOffset ?? read.end;
  const from = Math.max(
    log.trimmedTo,
    segments.some(({ state }) => state === "remote") ? local : 0,
  );
  read.oracle().checkRange(
    { from },
    seen.filter(({ offset }) => offset >= from),
  );
  read.count("dump", seen);
}

/** Gives the nodes' answers to the rules of `balsa check`, which itself needs real sockets. */
export async function check(site: Site): Promise<void> {
  const network = site.connection.program.openNetwork();
  const { signal } = new AbortController();

  const metrics = new Map();
  for (const { nodeId } of site.simulation.hosts) {
    const request = { metricPrefixes: CHECKED_METRICS };
    const answer = await network.channel(nodeId).unary("Diagnostics", request, signal);
    metrics.set(nodeId, parseMetrics(answer.metrics, site.simulation.liveLogs));
  }

  const observe = async (logId?: string) => {
    const channel = network.channel("n1", undefined, logId);
    const { nodes } = await channel.unary("Status", { cluster: true, brief: true }, signal);
    const { members } = await channel.unary("Members", {}, signal);
    return { nodes, members, metrics };
  };
  const named = [];
  for (const { id, name } of site.simulation.liveLogs) named.push({ ...(await observe(id)), name });

  const faults = diagnose({ ...(await observe()), named }).found.filter(isFault);
  demand(faults.length === 0, `check finds faults in a healthy cluster: ${JSON.stringify(faults)}`);
  site.note("check");
}
