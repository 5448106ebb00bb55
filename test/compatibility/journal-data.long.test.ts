import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt, runBalsa } from "../support/cluster-commands.ts";
import { SINCE_VERSION } from "../../src/common/cluster-version.ts";
import { codecs, connect } from "../../src/index.ts";
import { type Library, PreviousRelease, RELEASES } from "../support/previous-release.ts";
import { byTier } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

/** The cluster version of the first release in which all logs share one journal. */
const SHARED_JOURNAL_VERSION = 8;

/** One node that is killed and started again with different programs. */
class KilledNode {
  /** The values that each log has acknowledged. */
  readonly #values: ReadonlyMap<string, string[]>;
  readonly #cluster: ProcessCluster;

  constructor(cluster: ProcessCluster, logs: readonly string[]) {
    this.#cluster = cluster;
    this.#values = new Map(logs.map((name) => [name, []]));
  }

  get directory(): string {
    return this.#cluster.node("n1").dataDirectory;
  }

  /** Starts the node, and checks that each log has all its records. */
  async opensWhole(program?: string): Promise<void> {
    this.#cluster.start("n1", program);
    await this.#cluster.waitForLeader();
    await using client = await this.#connect();
    for (const [name, values] of this.#values) {
      const log = name === "default" ? client : client.log(name);
      const found = [];
      for await (const { value } of log.tail({ from: "start", to: "end", codec: codecs.text })) {
        found.push(value);
      }
      expect(found).toEqual(values);
    }
  }

  /** Lets the client of a release append to each log, and read it. */
  async serves(library: Library): Promise<void> {
    await using client = await library.connect({
      endpoints: this.#cluster.endpoints,
      retry: LONG_RETRY,
    });
    const codec = library.codecs.text;
    for (const [name, values] of this.#values) {
      const log = name === "default" ? client : client.log(name);
      const value = `record ${values.length}`;
      const { offset } = await log.producer<string>({ codec }).append({ value });
      expect(offset + 1).toBe(values.push(value));
      const found = [];
      for await (const record of log.tail({ from: "start", to: values.length, codec })) {
        found.push(record.value);
      }
      expect(found).toEqual(values);
    }
    expect((await client.admin.status()).members).toMatchObject([{ id: "n1" }]);
  }

  /**
   * Kills the node when each log has a record that only a journal has. Records stay there for half
   * a second, so a busy machine may need several attempts.
   */
  async killWithJournals(program?: string): Promise<void> {
    await eventually("every log has a record that only a journal has", async () => {
      await this.appendAndKill();
      if (await this.#endsInJournals()) return true;
      await this.opensWhole(program);
      return false;
    });
    const verdicts = (await runBalsa("verify", this.directory)).trim().split("\n");
    const counted = verdicts.filter((line) => /: ok: .* only in the journal/.test(line));
    expect(counted).toHaveLength(this.#values.size);
  }

  /** Lets the node erase the records of a deleted log from its journal. */
  async erasesRecords(): Promise<void> {
    const value = "a value of a deleted log";
    await using client = await this.#connect();
    const log = await client.logs.create("brief");
    const producer = log.producer({ codec: codecs.text });
    for (let count = 0; count < 3; count++) await producer.append({ value });
    await producer.close();
    await client.logs.delete("brief");
    const journal = join(this.directory, "journal");
    await eventually("the value is erased", () => !readFileSync(journal).includes(value));
  }

  async appendAndKill(): Promise<void> {
    await using client = await this.#connect();
    const producers = [...this.#values].map(([name, values]) => {
      const log = name === "default" ? client : client.log(name);
      return { values, producer: log.producer({ codec: codecs.text }) };
    });
    // A release creates the journal of a named log only after its first records.
    for (let round = 0; round < 5; round++) {
      await Promise.all(
        producers.map(async ({ producer, values }) => {
          const value = `record ${values.length}`;
          await producer.append({ value });
          values.push(value);
        }),
      );
    }
    await this.#cluster.kill("n1", "SIGKILL");
  }

  async #endsInJournals(): Promise<boolean> {
    for (const [name, values] of this.#values) {
      const dumped = await runBalsa("dump", this.directory, "--log", name, "--records");
      expect(dumped).toContain(values.at(-1));
      const [, ofJournal = ""] = dumped.split(/\/journal\n/);
      if (!ofJournal.includes(values.at(-1) ?? "")) return false;
    }
    return true;
  }

  #connect() {
    return connect({ endpoints: [this.#cluster.node("n1").client], retry: LONG_RETRY });
  }
}

/** Returns a hash of each file. A start that is refused replaces only the lock of the dead node. */
function filesIn(directory: string): Record<string, string> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile() && !/^(LOCK|node\.ndjson)/.test(file.name))
    .map(({ name, parentPath }) => join(parentPath, name));
  const hashOf = (path: string) => createHash("sha1").update(readFileSync(path)).digest("hex");
  return Object.fromEntries(files.map((path) => [path, hashOf(path)]));
}

/** Tier one goes back to the releases on both sides of the shared journal, and to the last one. */
const firstShared = RELEASES.findIndex((one) => one.clusterVersion >= SHARED_JOURNAL_VERSION);
const WAYS_BACK = byTier([firstShared - 1, firstShared, RELEASES.length - 1], [...RELEASES.keys()]);
const CASES = RELEASES.map((release, at) => ({ ...release, goesBack: WAYS_BACK.includes(at) }));

describe.each(CASES)("a directory of release $commit", ({ commit, clusterVersion, goesBack }) => {
  const andBack = goesBack ? ", and goes back without a loss" : "";

  it(`opens with its journals and serves its client${andBack}`, async () => {
    const release = new PreviousRelease(commit);
    const { program } = release;
    const directory = mkdtempSync(join(tmpdir(), "balsa-journals-"));
    await using cluster = await ProcessCluster.create({ directory, size: 1 });
    await cluster.startAll(program);
    const named = clusterVersion >= SINCE_VERSION.logs ? ["orders"] : [];
    for (const name of named) await balsaAt(cluster, "log", "create", name);
    const node = new KilledNode(cluster, ["default", ...named]);
    // The first release has no journal.
    await (clusterVersion === 1 ? node.appendAndKill() : node.killWithJournals(program));
    await node.opensWhole();
    await node.serves(await release.library());
    if (!goesBack) return;

    if (clusterVersion >= SHARED_JOURNAL_VERSION) await node.erasesRecords();
    await node.killWithJournals();
    // A release with the shared journal can read this one, and ignores the records about erasures.
    if (clusterVersion >= SHARED_JOURNAL_VERSION) return await node.opensWhole(program);
    const before = filesIn(node.directory);
    cluster.start("n1", program);
    const refusal = await eventually("the release has ended", () => cluster.casualties()[0]);
    expect(refusal).toMatch(/hard-state\.0 has format version 3.*nothing was changed/);
    expect(filesIn(node.directory)).toEqual(before);

    await node.opensWhole();
    await cluster.kill("n1", "SIGTERM");
    await node.opensWhole(program);
  });
});
