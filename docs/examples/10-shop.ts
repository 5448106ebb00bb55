import { codecs, connect } from "balsa";

interface Order {
  readonly number: number;
  readonly cents: number;
}

// A shop with three logs. Kill its programs or the nodes at any time: each order gets one bill.
//   10-shop.js order 100000   takes the orders that are still missing
//   10-shop.js bill           writes bills; further copies stand by
const [task, count = "1000"] = process.argv.slice(2);

const LOCAL = "127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103";
await using client = await connect(process.env["BALSA_ENDPOINTS"] ?? LOCAL);
const once = { ifNotExists: true };
const orders = await client.logs.create("orders", {}, once);
const bills = await client.logs.create("bills", {}, once);
const settings = await client.logs.create("settings", { cleanupPolicy: "compact" }, once);

if (task === "order") await takeOrders(Number(count));
else if (task === "bill") await writeBills();
else throw new Error("say `order COUNT` or `bill`");

async function takeOrders(total: number): Promise<void> {
  await using checkout = orders.producer({ name: "checkout", codec: codecs.json<Order>() });
  // The log knows how far an earlier run has come.
  for (let first = ((await checkout.lastSequence) ?? -1) + 1; first < total; first += 500) {
    const numbers = Array.from({ length: Math.min(500, total - first) }, (_, at) => first + at);
    const batch = numbers.map((number) => ({ key: "ann", value: { number, cents: 1000 } }));
    await checkout.appendBatch(batch, { sequence: first });
  }
}

async function writeBills(): Promise<void> {
  await using map = settings.view({ codec: codecs.text });
  await using billing = bills.group("billing", { source: "orders", codec: codecs.json<Order>() });

  // The returned bills and the position are stored in one write.
  await billing.workBatches(async (records) => {
    const percent = Number((await map.get("tax-percent")) ?? 0);
    return records.flatMap(({ key, value: order }) => {
      if (order === null) return [];
      const cents = Math.round(order.cents * (1 + percent / 100));
      return { key, value: { number: order.number, cents } };
    });
  });
}
