import { describe, expect, it } from "vitest";
import type { LogRecord } from "../../src/index.ts";
import { createTestCluster } from "../../src/testing/index.ts";
import { headersToStore } from "../../src/wire/records/header-map.ts";

const STORED = [
  { name: "trace", value: Buffer.of(0xff, 0, 0x80) },
  { name: "tag", value: Buffer.from("a") },
  { name: "tag", value: Buffer.from("b") },
];

function storedIn(record: LogRecord<unknown> | undefined) {
  const headers = headersToStore(record?.headers ?? new Map());
  return headers.map(({ name, value }) => ({ name, value: Buffer.from(value) }));
}

async function start() {
  const machine = { apply() {}, snapshot: () => new Uint8Array(), restore() {}, stateVersion: 1 };
  const cluster = await createTestCluster(1, { seed: 1, stateMachine: () => ({ ...machine }) });
  const client = await cluster.connect();
  const headers = STORED.map(({ name, value }) => [name, value]);
  await client.producer().append({ value: "v", headers: headers as never });

  const [record] = (await client.read(0)) as [LogRecord];
  const copy = async () => storedIn((await client.read(1))[0]);
  return { cluster, client, record, copy };
}

describe("The copy of a record with a binary and a repeated header", () => {
  it("has the same bytes, although a program sees only text", async () => {
    const { client, record, copy } = await start();
    expect(Object.fromEntries(record.headers)).toEqual({ trace: "\uFFFD\0\uFFFD", tag: "b" });
    await client.producer().append({ value: "other", headers: record.headers });
    expect(await copy()).toEqual(STORED);
  });

  it("follows the changes that a program has made to the map", async () => {
    const { client, record, copy } = await start();
    (record.headers as Map<string, string>).set("seen", "yes").delete("tag");
    await client.producer().append(record);
    expect(await copy()).toEqual([STORED[0], { name: "seen", value: Buffer.from("yes") }]);
  });

  it("has the same bytes if an embedded node adds a header of its own", async () => {
    const { cluster, record, copy } = await start();
    await cluster.node("n1").append(record, { needsState: 1 });
    expect((await copy()).slice(0, 3)).toEqual(STORED);
  });
});
