// `installing.long.test.ts` compiles this file against the installed package. It never runs.
import {
  type AppendInput,
  type BalsaClient,
  type BalsaLog,
  codecs,
  connect,
  type GroupConsumer,
  type Log,
  type LogRecord,
  type TailOptions,
} from "balsa";
import type { EmbeddedNode, StateNode } from "balsa/node";
import type { TestCluster } from "balsa/testing";
import { vi } from "vitest";

interface Order {
  readonly total: number;
}

export async function connectWithIdentity(): Promise<void> {
  await connect("n1:7101", { tls: { ca: "ca.crt" }, timeoutMs: 1000 });
  await connect(["n1:7101"], { token: () => "secret" });
  // @ts-expect-error TLS needs the path of an authority.
  await connect("n1:7101", { tls: true });

  // A program's own options may have other things under these names.
  const own = { timeoutMs: 1000, token: null };
  await connect("n1:7101", own);
}

export async function appendToGroup(client: BalsaClient): Promise<void> {
  const codec = codecs.json<Order>();
  const group = client.group("billing", { codec });
  for await (const commit of group) {
    await group.append(["bill", Buffer.from("bill"), { value: { total: 1 } }], { commit });
    await group.append(["bill"], { commit, codec: codecs.text });
    // @ts-expect-error Only strings and bytes can stand for a record.
    await group.append([{ total: 1 }], { commit });
    // @ts-expect-error This codec does not take strings.
    await group.append(["bill"], { commit, codec });
  }

  vi.spyOn(group, "append").mockImplementation(async (_: readonly AppendInput<unknown>[]) => []);
}

export async function appendToCluster(cluster: TestCluster): Promise<void> {
  await cluster.append("order");
  await cluster.append(Buffer.from("order"), { log: "orders" });
  // @ts-expect-error Only strings and bytes can stand for a record.
  await cluster.append(1);

  vi.spyOn(cluster, "append").mock.calls.map(([record]) => record.value);
}

export async function appendToNode(node: EmbeddedNode<number>, test: TestCluster): Promise<void> {
  (await node.append("order", { needsState: 2 })) satisfies number;
  await test.node("leader").append(Buffer.from("order"));

  vi.spyOn(node, "append").mock.calls.map(([record]) => record.value);
  const mock: StateNode<unknown> = { ...node, append: async (record) => record.value };
  await mock.append({ value: "order" });
}

export async function readAtPositions(client: BalsaClient, log: Log): Promise<void> {
  const [newest] = await client.read("end", 1, { backward: true, codec: codecs.json<Order>() });
  newest?.value?.total satisfies number | undefined;
  await client.read("start");
  // @ts-expect-error An offset is not a text.
  await client.read("5");

  client.tail({ from: 10, to: { offset: 20 } });
  // @ts-expect-error An offset is not a text.
  client.tail({ from: "10" });
  await log.view().ready({ consistency: "local" });
}

/** These mocks were written for the narrower signatures, and their parameters have no types. */
export function mocks(records: LogRecord<never>[], values: unknown[], log: Log): unknown[] {
  const startOf = (from: TailOptions["from"]) =>
    typeof from === "string" || "offset" in (from ?? {});
  return [
    {
      read: async (offset, count = 1) => records.slice(offset, offset + count),
    } satisfies Pick<BalsaLog, "read">,
    {
      read: async (offset, _count, _options) => records.slice(offset + 1),
    } satisfies Pick<BalsaLog, "read">,
    {
      tail: (options) => log.tail({ from: startOf(options?.from) ? "end" : "start" }),
    } satisfies Pick<Log, "tail">,
    {
      append: async (inputs) => inputs.flatMap(({ value }) => (values.push(value) ? [] : [])),
    } satisfies Pick<GroupConsumer, "append">,
  ];
}
