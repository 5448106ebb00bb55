import { codecs, connect, LogError } from "balsa";

// Writes one bill for each order, whatever crashes: run it several times, and kill it.
await using client = await connect(process.env["BALSA_ENDPOINTS"] ?? "127.0.0.1:7101");
await using billing = client.group("billing", { codec: codecs.text, autoCommit: false });

for await (const records of billing.batches()) {
  const orders = records.filter(({ key }) => key === "order");
  const bills = orders.map(({ value }) => ({ key: "bill", value: `bill of ${value}` }));
  try {
    await billing.append(bills, { commit: records }); // both, or neither
    if (records.some(({ key }) => key === "stop")) break;
  } catch (err) {
    // Another member has taken over, and gets the records. The loop waits for its turn.
    if (!(err instanceof LogError) || err.code !== "PRODUCER_FENCED") throw err;
  }
}
console.log("committed", billing.committed, "lag", billing.lag);
