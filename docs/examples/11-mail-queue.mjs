import { codecs, connect } from "balsa";

// A mail queue. Start as many workers as you like, and stop or kill them at any time.
//   11-mail-queue.mjs post ADDRESS...   adds a mail for each address
//   11-mail-queue.mjs work              sends mails until Ctrl-C
const [task, ...addresses] = process.argv.slice(2);

const LOCAL = "127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103";
const client = await connect(process.env.BALSA_ENDPOINTS ?? LOCAL);
const mails = await client.logs.create("mails", {}, { ifNotExists: true });
await client.logs.create("bad-mails", {}, { ifNotExists: true });
const codec = codecs.json();

if (task === "post") await post();
else if (task === "work") await work();
else console.error("say `post ADDRESS...` or `work`");
await client.close();

async function post() {
  const records = addresses.map((to) => ({ value: { to, subject: "Welcome" } }));
  await mails.producer({ codec }).appendBatch(records);
}

async function work() {
  const stop = new AbortController();
  process.once("SIGINT", () => stop.abort()).once("SIGTERM", () => stop.abort());
  await mails.queue("send", { codec }).work((job) => send(job.value), {
    concurrency: 16,
    maxAttempts: 3,
    deadLetters: "bad-mails",
    onFailure: ({ attempt, error }) => console.log(`attempt ${attempt} failed: ${error.message}`),
    signal: stop.signal,
  });
}

// A real program would call its mail server here.
async function send({ to, subject }) {
  if (!to.includes("@")) throw new Error(`${to} is not an address`);
  console.log(`sent "${subject}" to ${to}`);
}
