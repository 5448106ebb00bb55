import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { connect } from "../../src/index.ts";
import { SingleNode } from "./single-node.ts";
import { sharedFolder } from "../support/temporary-folder.ts";

/** The rights of each token. The name of a token is also its secret. */
const TOKENS = {
  billing: ["read:orders", "read:bills", "append:bills"],
  "not-orders": ["read:bills", "append:bills"],
  "not-bills": ["read:orders", "read:bills"],
};

const folder = sharedFolder();
let node: SingleNode;
let http: string;

beforeAll(async () => {
  const tokens: Record<string, object> = {};
  for (const [name, rights] of Object.entries(TOKENS)) {
    tokens[name] = { rights, sha256: createHash("sha256").update(name).digest("hex") };
  }
  const file = join(folder, "access.yaml");
  writeFileSync(file, JSON.stringify({ anonymous: ["admin", "read:*", "append:*"], tokens }));
  http = `127.0.0.1:${(await freePorts(1))[0]}`;
  node = await SingleNode.start("--access-file", file, "--listen-http", http);
  await using client = await connect(node.address);
  await client.logs.create("bills");
  await (await client.logs.create("orders")).producer().appendBatch(["a", "b", "c"]);
});

afterAll(() => node?.[Symbol.asyncDispose]());

async function group(...words: readonly string[]): Promise<string> {
  const { code, stderr, stdout } = await node.balsa(["group", ...words, "--log", "bills"]);
  expect(code, stderr).toBe(0);
  return `${stdout.toString()}${stderr}`;
}

async function billOne(token: string): Promise<void> {
  await using client = await connect({ endpoints: node.address, token });
  await using billing = client
    .log("bills")
    .group("billing", { source: "orders", autoCommit: true });
  for await (const order of billing) return void (await billing.append([order], { commit: order }));
}

async function lagSeries(): Promise<readonly string[]> {
  const lines = (await (await fetch(`http://${http}/metrics`)).text()).split("\n");
  return lines.filter((line) => line.startsWith("balsa_group_lag{"));
}

describe("a group with a source", () => {
  it("needs rights on both logs", async () => {
    const denied = { code: "PERMISSION_DENIED" };
    await expect(billOne("not-bills")).rejects.toMatchObject(denied);
    await billOne("billing");
    await using client = await connect({ endpoints: node.address, token: "not-orders" });
    await expect(billOne("not-orders")).rejects.toMatchObject(denied);
    const seeking = client.log("bills").admin.seekGroup("billing", { offset: 0 });
    await expect(seeking).rejects.toMatchObject(denied);
  });

  it("is shown with its source, and with the lag there", async () => {
    expect(await group("list")).toMatch(
      /SOURCE +MEMBERS +LAG AGE\nbilling +1 +2 .* orders +0 +\w+s\n/,
    );
    expect(await lagSeries()).toEqual([expect.stringMatching(/log="bills".*"billing"\} 2$/)]);
    expect(await group("seek", "billing", "--to", "3")).toContain("continues at offset 3");
    await group("seek", "audit", "--create", "--source", "orders", "--to", "-1");
    expect(await group("describe", "audit")).toMatch(/source +orders\nnext offset +2\nlag +1\n/);
  });

  it("hides its source from a caller without a right to it", async () => {
    await using client = await connect({ endpoints: node.address, token: "not-orders" });
    const [billing] = (await client.log("bills").admin.names()).groups;
    expect(billing).toMatchObject({ name: "billing", source: "", lag: 0 });
    const file = join(folder, "token");
    writeFileSync(file, "not-orders", { mode: 0o600 });
    expect(await group("list", "--token-file", file)).toMatch(
      /billing +3 +- .* \(hidden\) +- +-\n/,
    );
    const seek = ["group", "seek", "billing", "--to", "1", "--log", "bills", "--token-file", file];
    expect((await node.balsa(seek)).stderr).toContain("needs the right read to the group's source");
  });

  it("has no lag once the source is deleted, and is reported", async () => {
    const check = async () => (await node.balsa(["check"])).stdout.toString();
    expect(await check()).not.toContain("stopped");
    await node.balsa(["log", "delete", "orders", "--yes"]);
    expect(await check()).toMatch(/groups +warning +log bills: the group \w+ is stopped/);
    expect(await group("list")).toMatch(/billing +3 +- .* \(deleted\) +0 +-\n/);
    expect(await lagSeries()).toEqual([]);
  });
});

describe("a Kafka group", () => {
  async function said(words: string): Promise<string> {
    const { stderr, stdout } = await node.balsa(words.split(" "));
    return `${stdout.toString()}${stderr}`;
  }

  it("is shown once for each topic, apart from Balsa's own groups", async () => {
    await using client = await connect(node.address);
    await (await client.logs.create("mails")).producer().appendBatch(["a", "b", "c"]);
    await client.log("mails").admin.seekGroup("send", { offset: 1 }, { kafka: true, create: true });
    await client.admin.seekGroup("send", "start", { kafka: true });
    const kafkaGroups = [
      { name: "send", source: "mails", lag: 2 },
      { name: "send", source: "default", lag: 0 },
    ];
    expect(await client.admin.names()).toMatchObject({ groups: [], kafkaGroups });
    expect(await said("group list --log mails")).toMatch(
      /KIND .*\nsend +1 +2 .* mails +kafka +0 +\w+s\n$/,
    );
    expect((await lagSeries())[0]).toMatch(/group="send",topic="mails"\} 2$/);
  });

  it("is reported when it has lost records, with a command that accepts the loss", async () => {
    await using client = await connect(node.address);
    await client.log("mails").admin.trim(2);
    const report = await said("check");
    expect(report).toContain(
      "log mails: retention or a trim has deleted 1 record before the Kafka",
    );
    const advice = /`balsa (group seek send[^`]*)`/.exec(report)?.[1] ?? "";
    expect(await said(advice)).toContain("at offset 2 of mails");
  });

  it("is changed only by a command that says which group and topic it means", async () => {
    expect(await said("group seek send --kafka --to end")).toContain("reads mails, default");
    expect(await said("group delete send")).toContain("add --kafka");
    expect(await said("group delete send --kafka --log mails")).toContain("reads other topics");
    await using operator = await connect(node.address);
    const forgetting = operator.log("mails").admin.forgetName("kafkaGroup", "send");
    await expect(forgetting).rejects.toThrow("reads other topics than mails");
    await using client = await connect({ endpoints: node.address, token: "billing" });
    const seeking = client.admin.seekGroup("send", { offset: 0 }, { kafka: true });
    await expect(seeking).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  });

  it("loses its position with a topic, and all positions when it is deleted", async () => {
    expect(await said("log delete mails --yes")).toContain("the Kafka group send reads mails");
    expect(await said("group describe send")).toMatch(/send \(Kafka\)\nsource +default\n/);
    expect(await lagSeries()).toHaveLength(1);
    expect(await said("group delete send --kafka")).toContain("deleted the Kafka group send");
    expect(await lagSeries()).toEqual([]);
  });
});
