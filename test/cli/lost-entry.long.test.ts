import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { connect } from "../../src/index.ts";
import { eventually, withinSomeLimit } from "../support/until.ts";
import { balsa, RunningBalsa } from "./run-balsa.ts";

const VALUES = [0, 1, 2, 3, 4].map((at) => `record-${at}-${"x".repeat(20)}`);

/** A node with five records in small segments, which the tests stop and restart. */
class Node implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), "balsa-lost-"));
  #running: RunningBalsa | undefined;
  #endpoint = "";
  #http = "";

  static async filled(): Promise<Node> {
    const node = new Node();
    await node.start("leader.ready");
    await using client = await connect({ endpoints: [node.#endpoint] });
    for (const value of VALUES) await client.producer().append({ value });
    return node;
  }

  async start(...events: readonly string[]): Promise<void> {
    const listen = ["--listen-client", "127.0.0.1:0", "--listen-http", "127.0.0.1:0"];
    const words = ["start", "--data-dir", "d", "--segment-bytes", "256", ...listen];
    const running = new RunningBalsa(words, { cwd: this.directory });
    this.#running = running;
    for (const event of events) await running.says(`"event":"${event}"`);
    await running.says("serves metrics at");
    this.#endpoint = /serves clients at ([0-9.:]+)/.exec(running.output)?.[1] ?? "";
    this.#http = /serves metrics at (http:\/\/[0-9.:]+)/.exec(running.output)?.[1] ?? "";
  }

  async stop(): Promise<void> {
    this.#running?.child.kill("SIGTERM");
    await this.#running?.finished;
  }

  /** Changes one byte of the record with this offset or value; returns its segment's name. */
  corrupt(record: number | string): string {
    const log = join(this.directory, "d", "log");
    const value = typeof record === "string" ? record : (VALUES[record] ?? "");
    const segments = readdirSync(log).filter((name) => name.endsWith(".log"));
    const file = segments.find((name) => readFileSync(join(log, name)).includes(value)) ?? "";
    const bytes = readFileSync(join(log, file));
    bytes.write("R", bytes.indexOf(value));
    writeFileSync(join(log, file), bytes);
    return file;
  }

  async run(...words: readonly string[]): Promise<{ code: number | null; text: string }> {
    const env = { BALSA_ENDPOINTS: this.#endpoint };
    const { code, stdout, stderr } = await balsa([...words], { cwd: this.directory, env });
    return { code, text: stdout.toString() + stderr };
  }

  get(path: string): Promise<Response> {
    return fetch(`${this.#http}${path}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

const ends = (code: number, text: string) => ({ code, text: expect.stringContaining(text) });
const lines = (values: readonly string[]) => ({ code: 0, text: `${values.join("\n")}\n` });

describe("a single node with a corrupt record", { timeout: 120_000 }, () => {
  it("accepts appends if the segment is sealed, refuses that read, and can trim", async () => {
    await using node = await Node.filled();
    await node.stop();
    node.corrupt(1);
    await node.start("entry.unrepaired");
    const place = "with offset 1 is corrupt";
    expect(await node.run("append", "more")).toEqual(ends(0, "offset 5"));
    await withinSomeLimit(
      (limitMs) => node.run("get", "1", "--timeout", `${20 * limitMs}ms`),
      (result) => expect(result).toEqual(ends(8, place)),
    );
    expect(await node.run("tail", "-o", "start", "-e")).toEqual(ends(8, `${VALUES[0]}\n`));
    expect(await node.run("status")).toEqual(ends(0, place));
    expect(await node.run("check")).toEqual(ends(5, "segments trim --before-offset 2"));
    expect((await node.get("/readyz")).status).toBe(200);

    const refused = await node.get("/records?from=1");
    expect([refused.status, await refused.json()]).toMatchObject([500, { code: "CORRUPT" }]);
    const all = node.get("/records?from=0").then((answer) => answer.text());
    await expect(all).rejects.toThrow(/terminated|fetch failed/);

    await node.run("segments", "trim", "--before-offset", "2", "--yes");
    await eventually("all is well", async () => (await node.run("check")).code === 0);
    expect(await node.run("tail", "-o", "start", "-e")).toEqual(
      lines([...VALUES.slice(2), "more"]),
    );
  });

  it("serves it again when its segment is copied from a backup", async () => {
    await using node = await Node.filled();
    await node.run("backup", "create", "backup");
    await node.stop();
    const file = node.corrupt(1);
    const files = join(node.directory, "backup", "files");
    const copy = readdirSync(files).find((name) => name.startsWith(`${file}.`)) ?? "";
    copyFileSync(join(files, copy), join(node.directory, "d", "log", file));
    await node.start("leader.ready");
    expect(await node.run("tail", "-o", "start", "-e")).toEqual(lines(VALUES));
  });

  it("backs up its other logs, and no command treats that backup as complete", async () => {
    await using node = await Node.filled();
    await node.run("log", "create", "orders");
    await node.run("append", "one", "--log", "orders");
    await node.run("append", "record-5");
    await node.stop();
    node.corrupt("record-5");
    // Only the other log can get a leader that is ready.
    await node.start("entry.unrepaired", "leader.ready");
    expect(await node.run("backup", "create", "store")).toEqual(ends(8, "default: NOT COPIED"));
    expect(await node.run("backup", "verify", "store")).toEqual(ends(8, "lacks the log default"));
    const restore = ["restore", "store", "--data-dir", "new", "--nodes", "n1"];
    expect(await node.run(...restore, "--dry-run")).toEqual(ends(8, "MISSING: all its records"));
    expect(readdirSync(node.directory)).not.toContain("new");
    expect(await node.run(...restore)).toEqual(ends(8, "orders: up to offset 1 from backup"));
  });

  it("is restored with exit code 8 if the list of its newest backup is corrupt", async () => {
    await using node = await Node.filled();
    await node.run("backup", "create", "store");
    await node.run("append", "record-5");
    await node.run("backup", "create", "store");
    const store = join(node.directory, "store");
    const lists = readdirSync(store).filter((name) => name.endsWith(".backup"));
    const [older = "", newest = ""] = lists.sort();
    writeFileSync(join(store, newest), "{");
    const restore = ["restore", "store", "--data-dir", "new", "--dry-run"];
    expect(await node.run(...restore)).toEqual(ends(8, "may have more records"));
    for (const enough of [`--backup=${older.replace(".backup", "")}`, "--to=3"]) {
      expect(await node.run(...restore, enough)).toEqual(ends(0, "would restore"));
    }
  });

  it("refuses everything with the cause if the segment is active, until a rescue", async () => {
    await using node = await Node.filled();
    await node.stop();
    node.corrupt(4);
    await node.start("entry.unrepaired");
    const place = "with offset 4 is corrupt";
    for (const words of [["append", "more"], ["get", "0"], ["tail", "-e"], ["status"]]) {
      expect(await node.run(...words)).toEqual(ends(8, place));
    }
    expect(await node.run("check")).toEqual(ends(5, "balsa rescue"));
    expect((await node.run("log", "list")).text).toMatch(/default +- +\d+ +0 +\? .* is corrupt/);
    await withinSomeLimit(
      (limitMs) => node.run("wait", "--timeout", `${10 * limitMs}ms`),
      (result) => expect(result).toEqual(ends(124, place)),
    );
    const ready = await node.get("/readyz");
    expect([ready.status, await ready.text()]).toEqual([503, expect.stringContaining(place)]);

    await node.stop();
    const { text: plan } = await node.run("rescue", "d", "--dry-run");
    expect(plan).toContain("LOST: 1 record from offset 4 on");
    expect(plan).not.toContain("STOP");
    const [clusterId = ""] = /[0-9a-f]{32}/.exec(plan) ?? [];
    expect(await node.run("rescue", "d", "--cluster", clusterId)).toMatchObject({ code: 0 });
    await node.start("leader.ready");
    await node.run("append", "more");
    expect(await node.run("tail", "-o", "start", "-e")).toEqual(
      lines([...VALUES.slice(0, 4), "more"]),
    );
  });
});
