// Twelve programs with mistakes that users of queues often make. Each function is a test for
// `exploreCrashes`, as a user would write it. With `isCorrected`, its program has no mistake.
import assert from "node:assert/strict";
import { codecs } from "balsa";

const text = { codec: codecs.text };
const manual = { ...text, autoCommit: false };
const ORDERS = ["a", "b"];
// This is long enough for a restarted program to take over and finish the work.
const SETTLE_MS = 4000;

async function runOnOrders(cluster, program) {
  for (const value of ORDERS) await cluster.append({ value });
  cluster.start("app", program);
  await cluster.sleep(SETTLE_MS);
}

async function valuesInLog(cluster) {
  return (await cluster.read()).map(({ value }) => value);
}

/** A table of a database, or a service that takes idempotency keys. */
class Table {
  rows = new Map();

  async get(key) {
    return this.rows.get(key);
  }

  async put(key, value = true) {
    this.rows.set(key, value);
  }

  async delete(key) {
    this.rows.delete(key);
  }

  async keys() {
    return [...this.rows.keys()].toSorted((a, b) => a.localeCompare(b));
  }
}

/** Marks a job as done before it does the job. */
export async function inbox(cluster, isCorrected) {
  const done = cluster.external("done", new Table());
  const mails = cluster.external("mails", new Table());
  await runOnOrders(cluster, (client) =>
    client.queue("mail", text).work(async ({ value }) => {
      if (await done.get(value)) return;
      if (!isCorrected) await done.put(value);
      await mails.put(value);
      if (isCorrected) await done.put(value);
    }),
  );
  assert.deepEqual(await mails.keys(), ORDERS, "a mail is lost");
}

/** Deletes a row of the outbox before the log has it. */
export async function outbox(cluster, isCorrected) {
  const db = cluster.external("db", new Table());
  for (const order of ORDERS) await db.put(order);
  await cluster.start("app", async (client) => {
    const producer = client.producer();
    for (const value of await db.keys()) {
      if (!isCorrected) await db.delete(value);
      await producer.append({ value });
      if (isCorrected) await db.delete(value);
    }
  }).done;
  assert.deepEqual(new Set(await valuesInLog(cluster)), new Set(ORDERS), "an event is lost");
}

/** Remembers only in memory that it has to undo a step. */
export async function saga(cluster, isCorrected) {
  const seats = cluster.external("seats", new Table());
  const bank = cluster.external("bank", { charge: async (order) => order === "a" });
  await runOnOrders(cluster, async (client) => {
    for await (const { value } of client.group("trips", { ...text, autoCommit: true })) {
      const undo = [];
      const isNew = !(await seats.get(value));
      if (isNew) await seats.put(value);
      if (isNew || isCorrected) undo.push(() => seats.delete(value));
      if (!(await bank.charge(value))) for (const step of undo) await step();
    }
  });
  assert.deepEqual(await seats.keys(), ["a"], "an unpaid seat stays reserved");
}

/** Invalidates the cache only if it has just changed the database. */
export async function cache(cluster, isCorrected) {
  const db = cluster.external("db", new Table());
  const cached = cluster.external("cache", new Table());
  for (const order of ORDERS) await cached.put(order, "open");
  await runOnOrders(cluster, async (client) => {
    for await (const { value } of client.group("status", { ...text, autoCommit: true })) {
      const changes = (await db.get(value)) !== "paid";
      if (changes) await db.put(value, "paid");
      if (changes || isCorrected) await cached.delete(value);
    }
  });
  assert.deepEqual(await cached.keys(), [], "the cache is stale");
}

/** Makes a new idempotency key for each attempt. */
export async function payment(cluster, isCorrected) {
  const bank = cluster.external("bank", new Table());
  const paid = cluster.external("paid", new Table());
  await runOnOrders(cluster, (client) =>
    client.queue("pay", text).work(async ({ value }) => {
      if (await paid.get(value)) return;
      await bank.put(isCorrected ? value : `${cluster.random()}`, value);
      await paid.put(value);
    }),
  );
  assert.equal((await bank.keys()).length, ORDERS.length, "an order is charged twice");
}

/** Stores a count and its position in the log with two writes. */
export async function projection(cluster, isCorrected) {
  const db = cluster.external("db", new Table());
  await db.put("totals", { count: 0, next: 0 });
  await runOnOrders(cluster, async (client) => {
    const from = { offset: (await db.get("totals")).next };
    for await (const { offset } of client.tail({ from })) {
      const { count, next } = await db.get("totals");
      if (!isCorrected) await db.put("totals", { count: count + 1, next });
      await db.put("totals", { count: count + 1, next: offset + 1 });
    }
  });
  assert.equal((await db.get("totals")).count, ORDERS.length, "an order is counted twice");
}

/** Commits while the work is still under way. */
export async function parallelCommit(cluster, isCorrected) {
  const parcels = cluster.external("parcels", new Table());
  const ship = async ({ value }) => {
    await cluster.sleep(100);
    await parcels.put(value);
  };
  await runOnOrders(cluster, async (client) => {
    const group = client.group("shipping", manual);
    for await (const order of group) {
      if (isCorrected) await ship(order).then(() => group.commit(order));
      else await Promise.all([ship(order), group.commit(order)]);
    }
  });
  assert.deepEqual(await parcels.keys(), ORDERS, "a parcel is lost");
}

/** Does not await its work, so an automatic commit can overtake the work. */
export async function missingAwait(cluster, isCorrected) {
  const hooks = cluster.external("hooks", new Table());
  const notify = async (order) => {
    await cluster.sleep(100);
    await hooks.put(order);
  };
  await runOnOrders(cluster, async (client) => {
    for await (const { value } of client.group("hooks", { ...text, autoCommit: true })) {
      const notified = notify(value);
      if (isCorrected) await notified;
    }
  });
  assert.deepEqual(await hooks.keys(), ORDERS, "a webhook is lost");
}

/** Collects rows for a bulk insert in memory, while automatic commits go on. */
export async function bulkInsert(cluster, isCorrected) {
  const rows = new Set();
  const db = cluster.external("db", {
    insert: async (values) => values.forEach((value) => rows.add(value)),
  });
  await runOnOrders(cluster, async (client) => {
    const group = client.group("export", { ...text, autoCommit: !isCorrected });
    const buffer = [];
    for await (const record of group) {
      if (buffer.push(record.value) < ORDERS.length) continue;
      await db.insert(buffer.splice(0));
      if (isCorrected) await group.commit(record);
    }
  });
  assert.deepEqual(rows, new Set(ORDERS), "a row is lost");
}

/** Skips a job whose lock is taken, and relies on `finally` to release the lock. */
export async function lock(cluster, isCorrected) {
  const locks = cluster.external("locks", new Table());
  const reports = cluster.external("reports", new Table());
  await runOnOrders(cluster, (client) =>
    client.queue("reports", text).work(async ({ value }) => {
      const expiresMs = await locks.get(value);
      if (expiresMs !== undefined) {
        if (!isCorrected) return;
        await cluster.sleep(Math.max(0, expiresMs - cluster.wallMs));
      }
      await locks.put(value, cluster.wallMs + 1000);
      try {
        await reports.put(value);
      } finally {
        await locks.delete(value);
      }
    }),
  );
  assert.deepEqual(await reports.keys(), ORDERS, "a report is never made");
}

/** Appends its result and commits its input in two steps. */
export async function pipeline(cluster, isCorrected) {
  await runOnOrders(cluster, async (client) => {
    const group = client.group("billing", manual);
    const producer = client.producer();
    for await (const order of group) {
      if (!ORDERS.includes(order.value)) continue;
      const bill = { value: `bill ${order.value}` };
      if (isCorrected) await group.append([bill], { commit: order });
      else await producer.append(bill).then(() => group.commit(order));
    }
  });
  const bills = (await valuesInLog(cluster)).slice(ORDERS.length);
  assert.deepEqual(bills, ["bill a", "bill b"], "a bill is written twice");
}

/** Takes a file that exists for a file that is complete. Its fake is a synchronous `Map`. */
export async function partialFile(cluster, isCorrected) {
  const files = cluster.external("files", new Map());
  await runOnOrders(cluster, async (client) => {
    for await (const { value } of client.group("invoices", { ...text, autoCommit: true })) {
      if (files.has(value)) continue;
      const path = isCorrected ? `${value}.tmp` : value;
      files.set(path, "head");
      files.set(path, "head and body");
      if (isCorrected) files.set(value, files.get(path));
    }
  });
  for (const order of ORDERS) assert.equal(files.get(order), "head and body", "a file is torn");
}
