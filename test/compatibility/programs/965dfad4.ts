// Release 0.10.0 added `read`, and the types that programs only receive.
import type { BalsaClient, BalsaLog, BalsaLogs, GroupConsumer, LogRecord, Tail } from "balsa";
import { connect, type ReadCallOptions } from "balsa";
import type { StateNode } from "balsa/node";
import type { TestCluster } from "balsa/testing";
import { client } from "./727ea1a4.ts";
import { codec, type Order } from "./da35ebd.ts";

export async function totalAt(orders: Pick<BalsaLog, "read">, offset: number): Promise<number> {
  const options: ReadCallOptions<Order> = { codec, consistency: "local" };
  const [record] = await orders.read(offset, 1, options);
  return record?.value?.total ?? 0;
}

export async function main(dial: typeof connect, fake?: GroupConsumer<Order>): Promise<number> {
  const real: BalsaClient = await dial("127.0.0.1:7101");
  const logs: BalsaLogs = real.logs;
  await real.admin.settings({ member: "n1" });

  let group = real.group("billing", { codec });
  if (fake !== undefined) group = fake;
  await group.close();
  return totalAt(await logs.create("orders"), 0);
}

export const mocked = main(async () => client as BalsaClient);
export const wrapped = main((options, call) => connect(options, { ...call, timeoutMs: 1000 }));

declare const records: LogRecord<never>[];
export const total = totalAt({ read: async (at, count = 1) => records.slice(at, at + count) }, 0);

export const traced = (real: BalsaLog): Pick<BalsaLog, "read" | "tail" | "group"> => ({
  read: (offset, count, options) => real.read(offset, count, options),
  tail: (options) => client.tail(options),
  group: (name, options) => client.group(name, options),
});

declare function timed<Words extends unknown[], Result>(
  call: (...words: Words) => Result,
): (...words: Words) => Result;

export async function measure(real: BalsaLog): Promise<void> {
  (await timed(real.read.bind(real))(0, 1, { codec })) satisfies LogRecord<Order>[];
  timed(real.tail.bind(real))({ codec }) satisfies Tail<Order>;
}

export async function bill(group: GroupConsumer<Order>, commit: LogRecord<Order>): Promise<void> {
  await timed(group.append.bind(group))([{ value: { total: 1 } }], { commit, codec });
}

export const appendTo = (either: StateNode | TestCluster) => either.append({ value: "order" });

declare const group: ReturnType<BalsaLog["group"]>;
export const counted: typeof group = {
  ...group,
  append: async (inputs) => inputs.flatMap(({ key }) => (key === undefined ? [] : [])),
};

export const sliced: Pick<BalsaLog, "tail"> = {
  tail: (options) => {
    const { from = "start", to } = options ?? {};
    if (typeof from !== "string" && "offset" in from) records.slice(from.offset);
    if (typeof to !== "string" && typeof to !== "object") records.slice(0, to);
    return client.tail(options);
  },
};

// These literals keep their narrow types only because of the parameter that they are meant for.
declare function cached<Value>(compute: () => Value): Value;
client.tail({ from: cached(() => "start"), to: cached(() => "end") });

export async function pay(group: GroupConsumer<{ state: "paid" }>, commit: LogRecord<never>) {
  await group.append(
    cached(() => [{ value: { state: "paid" } }]),
    { commit },
  );
}
