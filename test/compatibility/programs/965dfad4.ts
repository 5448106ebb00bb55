// Release 0.10.0 added `read`, and the types that programs only receive.
import type { BalsaClient, BalsaLog, BalsaLogs, GroupConsumer, LogRecord, Tail } from "balsa";
import { connect, type ReadCallOptions } from "balsa";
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
  // Refused since the next release, where the mock gets wider options than a `Log` takes.
  tail: (options) => client.tail(options),
  group: (name, options) => client.group(name, options),
});

declare function timed<Words extends unknown[], Result>(
  call: (...words: Words) => Result,
): (...words: Words) => Result;

export async function measure(real: BalsaLog): Promise<void> {
  // Refused since the next release, where `read` has several signatures.
  (await timed(real.read.bind(real))(0, 1, { codec })) satisfies LogRecord<Order>[];
  // Refused since the next release, where `tail` has several signatures.
  timed(real.tail.bind(real))({ codec }) satisfies Tail<Order>;
}
