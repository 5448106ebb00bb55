// A bank as an event store. Each account is a key, and its balance is the sum of its events.
import { codecs, connect } from "balsa";

const client = await connect(process.env.BALSA_ENDPOINTS ?? "127.0.0.1:7101");
const bank = await client.logs.create("bank", { keyIndex: true }, { ifNotExists: true });
const codec = codecs.json();
const producer = bank.producer({ codec });

/** Returns the balance, and the offset of the last event. That is null for a new account. */
async function load(account) {
  let balance = 0;
  let lastKeyOffset = null;
  for await (const { value, offset } of bank.tail({ key: account, to: "end", codec })) {
    balance += value.amount;
    lastKeyOffset = offset;
  }
  return { balance, lastKeyOffset };
}

/** Money may come in at any time, so a deposit needs no condition. */
function deposit(account, amount) {
  return producer.append({ key: account, value: { type: "deposited", amount } });
}

/** Moves money, and returns false if the sender does not have enough. */
async function transfer(from, to, amount) {
  for (;;) {
    const { balance, lastKeyOffset } = await load(from);
    if (balance < amount) return false;

    // Both events are written, or neither. The condition is about the key of the first one.
    const events = [
      { key: from, value: { type: "sent", to, amount: -amount } },
      { key: to, value: { type: "received", from, amount } },
    ];
    try {
      await producer.appendBatch(events, { expect: { lastKeyOffset } });
      return true;
    } catch (error) {
      // If somebody else has changed the account meanwhile, the loop reads it again.
      if (error.code !== "EXPECTATION_FAILED") throw error;
    }
  }
}

await deposit("alice", 100);
// Five transfers race for the same money, which is enough for three.
const done = await Promise.all([1, 2, 3, 4, 5].map(() => transfer("alice", "bob", 30)));
console.log(`${done.filter(Boolean).length} of 5 transfers were made`);
for (const account of ["alice", "bob", "carol"]) {
  console.log(account, (await load(account)).balance);
}

await client.close();
