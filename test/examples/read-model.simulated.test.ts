// The simulator runs the text of the guide's program, in two processes that share one database.
import { DatabaseSync } from "node:sqlite";
import { compileFunction } from "node:vm";
import { describe, expect, it } from "vitest";
import { restoreBackup } from "../../src/backups/restore/restore-backup.ts";
import { seededRandom } from "../../src/common/platform.ts";
import { type Client, codecs, LogError } from "../../src/index.ts";
import type { ClientProcess } from "../../src/testing/sim/calls/client-process.ts";
import { FOLDER, LogOperator } from "../backups/one-log/log-operator.ts";
import { putBack } from "../backups/rescue/copied-directories.ts";
import { adapted, blocksOf, fileNameOf } from "../manual/pages.ts";
import { byTier } from "../support/seed.ts";
import { SmallCluster } from "../support/small-cluster.ts";

const PROGRAM = blocksOf("docs/guide/read-model.md").find(
  (one) => fileNameOf(one) === "totals.mjs",
);
const PARTITIONS = [0, 1, 2];
const NODES = ["n1", "n2", "n3"].map((nodeId) => ({ nodeId, path: nodeId }));
const RETENTION_MS = 3000;
const CRASHING_SHARE = 0.02;

interface Setup {
  readonly seed: number;
  readonly keyPrefix: string | undefined;
  readonly hasRetention: boolean;
}

/** A cluster, the processes of the program, and what their database must come to. */
class Site {
  cluster: SmallCluster;
  client!: Client;
  readonly db = new DatabaseSync(":memory:");
  readonly errors: LogError[] = [];
  readonly expected = new Map<string, number>();
  readonly #setup: Setup;
  readonly #random;
  readonly #processes = new Set<ClientProcess>();

  constructor(setup: Setup) {
    this.#setup = setup;
    this.#random = seededRandom(setup.seed);
    this.cluster = new SmallCluster(setup.seed);
  }

  async start(): Promise<void> {
    await this.cluster.start();
    this.client = await this.cluster.result(this.cluster.program().connect());
  }

  /** Appends records of one kind. Only the drivers' are trips for a program with a filter. */
  async append(kind: "driver" | "car", count: number): Promise<void> {
    const producer = this.client.log("trips").producer({ codec: codecs.json() });
    const records = Array.from({ length: count }, () => ({
      key: `${kind}/${this.#below(9)}`,
      value: { km: 1 + this.#below(50), route: "x".repeat(200) },
    }));
    await this.cluster.result(Promise.all(records.map((record) => producer.append(record))));
    for (const { key, value } of records) this.count(key, value.km);
  }

  count(key: string, km: number): void {
    if (!key.startsWith(this.#setup.keyPrefix ?? "")) return;
    this.expected.set(key, km + (this.expected.get(key) ?? 0));
  }

  /** Starts the processes that are missing, and lets time pass. */
  async run(ms: number, crashingShare = 0): Promise<void> {
    while (this.#processes.size < 2) this.#startProcess(crashingShare);
    await this.cluster.simulation.runFor(ms);
  }

  /** Appends while processes crash and pause, and nodes are killed. */
  async runWithFaults(rounds: number): Promise<void> {
    const { simulation } = this.cluster;
    for (let round = 0; round < rounds; round++) {
      await this.run(this.#below(1500), CRASHING_SHARE);
      const [one] = this.#processes;
      const node = this.cluster.host(`n${1 + this.#below(3)}`);
      const fault = this.#below(3);
      if (fault === 0) this.stop(one);
      if (fault === 1) one?.process.pause();
      if (fault === 2) simulation.kill(node);

      await this.append("driver", 8);
      await this.append("car", 8);
      await this.run(this.#below(5000), CRASHING_SHARE);
      if (fault === 1) one?.process.resume();
      if (fault === 2) simulation.start(node);
    }
  }

  stop(...some: readonly (ClientProcess | undefined)[]): void {
    for (const one of some.length > 0 ? some : [...this.#processes]) {
      one?.process.end();
      if (one !== undefined) this.#processes.delete(one);
    }
  }

  /** Starts the program anew, and expects the right totals once it has caught up. */
  async expectTotals(): Promise<void> {
    this.stop();
    await this.run(6000);
    expect(this.errors).toEqual([]);
    expect(this.totals).toEqual(this.expected);
  }

  get totals(): Map<unknown, unknown> {
    const rows = this.db.prepare("SELECT driver, km FROM totals").all();
    return new Map(rows.map(({ driver, km }) => [driver, km]));
  }

  offsets() {
    const all = PARTITIONS.map((at) => this.client.log(`trips@${at}`).offsets());
    return this.cluster.result(Promise.all(all));
  }

  #startProcess(crashingShare: number): void {
    const host = this.cluster.program();
    this.#processes.add(host);
    // The program prints each trip in the middle of its transaction.
    const log = (): void => {
      if (this.#random.next() >= crashingShare) return;
      this.db.exec("ROLLBACK");
      this.stop(host);
      throw new Error("crash");
    };

    const filter = JSON.stringify({ keyPrefix: this.#setup.keyPrefix });
    const text = adapted(PROGRAM?.text ?? "", {
      "codec: codecs.json()": `codec: codecs.json(), ...${filter}`,
    });
    const { db } = this;
    const globals = {
      DatabaseSync: function () {
        return db;
      },
      codecs,
      connect: () => host.connect(),
      console: { log },
      process: { on: () => undefined },
    };
    const body = `return (async () => {${text.replaceAll(/^import .*$/gm, "")}})()`;
    const main = compileFunction(body, Object.keys(globals));
    (main(...Object.values(globals)) as Promise<void>).catch((thrown: unknown) => {
      if (this.#processes.has(host)) this.errors.push(LogError.from(thrown));
    });
  }

  #below(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }
}

const SETUPS = byTier([1], [1, 2, 3, 4, 5, 6]).flatMap((seed): Setup[] => [
  { seed, keyPrefix: undefined, hasRetention: false },
  { seed: seed + 100, keyPrefix: "driver/", hasRetention: true },
]);

describe("The read model of the guide, in the simulator,", () => {
  it.each(SETUPS)("has the totals of the log through faults and a restore: %j", async (setup) => {
    const site = new Site(setup);
    await site.start();
    const retention = { retentionMs: RETENTION_MS, retentionKeepUnprocessed: true };
    const settings = setup.hasRetention ? retention : {};
    const { logs } = site.client;
    await site.cluster.result(logs.create("trips", settings, { partitions: PARTITIONS.length }));
    await site.run(1000);
    await site.runWithFaults(5);
    await site.expectTotals();

    // Retention deletes the record at each stored offset, which belongs to another key.
    if (setup.hasRetention) {
      await site.append("car", 60);
      await site.run(RETENTION_MS + 10_000);
      const stored = site.db.prepare("SELECT next FROM positions ORDER BY part").all();
      const starts = (await site.offsets()).map(({ logStartOffset }) => logStartOffset);
      expect(starts.filter((start, at) => start <= Number(stored[at]?.["next"]))).toEqual([]);
      await site.expectTotals();
    }

    const operator = new LogOperator(site.cluster);
    const backups = [await operator.backUp()];
    const ends = (await site.offsets()).map(({ highWatermark }) => highWatermark);
    await site.runWithFaults(2);
    await site.expectTotals();
    site.stop();

    const place = { fileSystem: operator.disk.mount(), folder: FOLDER, backups, nodes: NODES };
    await restoreBackup({ ...place, random: seededRandom(setup.seed + 1) });
    site.cluster = new SmallCluster(setup.seed + 1000);
    for (const { nodeId } of NODES) putBack(operator.disk, site.cluster.host(nodeId));
    await site.start();

    // The new trips get offsets that the database has passed.
    const before = site.totals;
    await site.append("driver", 60);
    await site.run(0);
    await site.cluster.until("the program fails", () => site.errors.length > 0);
    const [error] = site.errors.splice(0);
    expect([error?.message, site.totals]).toEqual([expect.stringContaining("restored"), before]);
    site.stop();

    // The operator takes one of the two ways that the error names.
    if (setup.hasRetention) {
      const [, logId = ""] = /this log is "(.*?)"/.exec(error?.message ?? "") ?? [];
      const keep = site.db.prepare(
        "UPDATE positions SET log = ?, next = min(next, ?) WHERE part = ?",
      );
      for (const [partition, end] of ends.entries()) keep.run(logId, end, partition);
    } else {
      site.db.exec("DELETE FROM totals; DELETE FROM positions");
      site.expected.clear();
      const tail = site.client
        .log("trips")
        .tail({ to: "end", codec: codecs.json<{ km: number }>() });
      for (const { key, value } of await site.cluster.result(Array.fromAsync(tail))) {
        site.count(String(key), value?.km ?? 0);
      }
    }
    await site.runWithFaults(2);
    await site.expectTotals();
  });
});
