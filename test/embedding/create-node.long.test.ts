import { join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import {
  createNode,
  type LogRecord,
  type NodeOptions,
  type StateMachine,
} from "../../src/embedding/create-node.ts";
import { connect } from "../../src/index.ts";
import { TestAuthority } from "../support/certificates.ts";
import { eventually, until } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

/** The sum of all values. */
class Sum implements StateMachine<number> {
  sum = 0;
  restored = 0;

  apply({ value }: LogRecord): number {
    const added = Number(Buffer.from(value ?? []).toString());
    if (Number.isNaN(added)) throw new Error("no number");
    return (this.sum += added);
  }

  snapshot(): Uint8Array {
    return Buffer.from(String(this.sum));
  }

  restore(snapshot: Uint8Array): void {
    this.restored++;
    this.sum = Number(Buffer.from(snapshot).toString());
  }
}

let directory: string;
beforeEach(() => {
  directory = temporaryFolder();
});

const alone = (settings: Readonly<Record<string, string>> = {}) => ({
  "data-dir": join(directory, "n1"),
  "listen-client": "127.0.0.1:0",
  ...settings,
});

describe("A node inside a program", () => {
  it("keeps its state over a restart after the records behind it are deleted", async () => {
    const settings = alone({ "segment-bytes": "4KiB" });
    const options = { settings, snapshotEveryBytes: 8192 };
    const first = new Sum();
    {
      await using node = await createNode({ ...options, stateMachine: first });
      const results = Array.from({ length: 400 }, () => node.append({ value: "1".padStart(60) }));
      expect(await Promise.all(results)).toEqual(results.map((_, at) => at + 1));
      await using client = await connect(node.endpoint);
      await eventually("the first segments are deleted", async () => {
        const { segments } = await client.admin.segments();
        return (segments[0]?.baseOffset ?? 0) > 0;
      });
    }
    const second = new Sum();
    await using node = await createNode({ ...options, stateMachine: second });
    await node.readable();
    expect(second).toEqual({ sum: 400, restored: 1 });
    expect(await node.append({ value: "2" })).toBe(402);
  });

  it("forms a cluster with others, and appends from each of them", async () => {
    const [a, b, c, d, e, f] = await freePorts(6);
    const settings = {
      voters: `n1=127.0.0.1:${a},n2=127.0.0.1:${b},n3=127.0.0.1:${c}`,
      clients: `n1=127.0.0.1:${d},n2=127.0.0.1:${e},n3=127.0.0.1:${f}`,
    };

    const machines = [new Sum(), new Sum(), new Sum()];
    const nodes = await Promise.all(
      machines.map((stateMachine, at) => {
        const own = { "node-id": `n${at + 1}`, "data-dir": join(directory, `n${at + 1}`) };
        return createNode({ stateMachine, settings: { ...settings, ...own } });
      }),
    );

    try {
      expect(await nodes[0]?.append({ value: "1" })).toBe(1);
      expect(await nodes[1]?.append({ value: "10" })).toBe(11);
      expect(await nodes[2]?.append({ value: "100" })).toBe(111);

      await Promise.all(nodes.map((node) => node.readable()));
      expect(machines.map(({ sum }) => sum)).toEqual([111, 111, 111]);
    } finally {
      await Promise.all(nodes.map((node) => node.close()));
    }
  });

  it("uses TLS as `balsa start` does, and appends as the client that it is given", async () => {
    using authority = await TestAuthority.create(join(directory, "certs"));
    const { ca, cert, key } = await authority.files("balsa:node:n1");
    const settings = alone({ "tls-ca": ca, "tls-cert": cert, "tls-key": key });
    const tls = await authority.files("balsa:client:app");
    await expect(createNode({ settings, stateMachine: new Sum() })).rejects.toThrow("TLS");
    await using node = await createNode({ settings, client: { tls }, stateMachine: new Sum() });
    expect(await node.append({ value: "7" })).toBe(7);
    await node.snapshot();
    await expect(connect(node.endpoint)).rejects.toMatchObject({ code: "UNAVAILABLE" });

    const other = connect(node.endpoint, { tls: await authority.files("balsa:client:billing") });
    await expect(other).rejects.toThrow('only "admin" has rights');
  });

  it("reports an error of the state machine with the offset of the record", async () => {
    let fatal: Error | undefined;
    const onFatal = (error: Error) => (fatal = error);
    const options = { settings: alone(), stateMachine: new Sum(), onFatal };
    await using node = await createNode(options);
    await node.append({ value: "1" });
    const append = node.append({ value: "one" });
    await expect(append).rejects.toMatchObject({ outcome: "unknown" });
    await until(() => fatal !== undefined);
    expect(fatal?.message).toBe(
      "the state machine failed to apply the record at offset 1: no number",
    );
  });

  it("refuses each option that would have no effect, and goes on", async () => {
    await using node = await createNode({ settings: alone(), stateMachine: new Sum() });
    const untyped: { leadership(options: object): Promise<unknown> } = node;

    await expect(node.append({ value: "5" }, { timeoutMs: "5s" as never })).rejects.toThrow(
      'timeoutMs of node.append() is the string "5s"',
    );
    await expect(untyped.leadership({ signal: null })).rejects.toThrow('no option "signal"');
    expect(await node.append({ value: "1" })).toBe(1);
  });

  it.each<[string, Partial<NodeOptions<number>>, string]>([
    ["a setting does not exist", { settings: { "node-ids": "n1" } }, 'no setting "node-ids"'],
    ["the log could lose records", { settings: { "retention-ms": "1h" } }, "retention"],
    ["there is no file", { config: "/nowhere.yaml" }, "there is no such file"],
  ])("refuses to start when %s", async (_when, { config, settings }, message) => {
    const options = { config, settings: { ...alone(), ...settings }, stateMachine: new Sum() };
    await expect(createNode(options)).rejects.toThrow(message);
  });
});
