// A SQLite database of which every node has a copy. Start three processes:
//   node 12-sqlite.mjs cluster/n1.yaml notes/n1
// Then type "add milk two bottles", "edit milk one bottle", "remove milk" or "select * from notes".
import { createHash, randomUUID } from "node:crypto";
import { createReadStream } from "node:fs";
import { mkdir, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { backup, DatabaseSync } from "node:sqlite";
import { setImmediate } from "node:timers/promises";
import { createNode } from "balsa/node";

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS notes (title TEXT PRIMARY KEY, body TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS progress (id INTEGER PRIMARY KEY, position TEXT);
  INSERT OR IGNORE INTO progress (id) VALUES (1);`;

// Every node runs these statements, so they must not use random() or the current time.
const COMMANDS = new Map([
  ["add", "INSERT INTO notes VALUES (:title, :body)"],
  ["edit", "UPDATE notes SET body = :body WHERE title = :title"],
  ["remove", "DELETE FROM notes WHERE title = :title"],
]);
const SQLITE_CONSTRAINT = 19;
const CHUNK_BYTES = 512 << 10;

const [config, folder] = process.argv.slice(2);
const file = join(folder, "notes.db");
const scratch = join(folder, "unfinished-copies");
await rm(scratch, { recursive: true, force: true });
await mkdir(scratch, { recursive: true });
let db = open(file);

function open(path) {
  const database = new DatabaseSync(path);
  // A power failure may undo the last transactions. The node then applies their records again.
  database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  database.exec(SCHEMA);
  return database;
}

function storePosition(database, position) {
  database.prepare("UPDATE progress SET position = ?").run(position);
}

function execute({ key, value }) {
  const [command, ...words] = String(Buffer.from(value ?? "")).split(" ");
  if (!COMMANDS.has(command)) return "refused: unknown command";

  try {
    const statement = db.prepare(COMMANDS.get(command));
    statement.setAllowUnknownNamedParameters(true);
    const { changes } = statement.run({ title: String(key), body: words.join(" ") });
    return `changed ${changes}`;
  } catch (error) {
    // A constraint fails on all nodes alike. Any other error, such as a full disk, ends this node.
    if ((error.errcode & 0xff) !== SQLITE_CONSTRAINT) throw error;
    return `refused: ${error.message}`;
  }
}

const stateMachine = {
  // Raise this when the digest changes. Only nodes of the same version compare their digests.
  stateVersion: 2,

  apply(record, position) {
    // The change and its position are one transaction, so no record takes effect twice.
    db.exec("BEGIN");
    const result = execute(record);
    storePosition(db, position);
    db.exec("COMMIT");
    return result;
  },

  storedPosition() {
    return db.prepare("SELECT position FROM progress").get().position ?? undefined;
  },

  freezesSnapshot: true,

  async *snapshot() {
    const copy = join(scratch, randomUUID());
    const frozen = new DatabaseSync(file, { readOnly: true });

    try {
      // A transaction sees no changes after its first read. The first chunk lets `apply` continue.
      frozen.exec("BEGIN; SELECT * FROM progress");
      yield new Uint8Array();
      await backup(frozen, copy, { rate: 1000 });
      frozen.exec("COMMIT");
      yield* createReadStream(copy, { highWaterMark: CHUNK_BYTES });
    } finally {
      frozen.close();
      await rm(copy, { force: true });
    }
  },

  async restoreChunks(chunks, position) {
    const copy = join(scratch, "restored");
    await writeFile(copy, chunks, { flush: true });
    const restored = open(copy);
    storePosition(restored, position);
    restored.close();
    // A crash leaves the old database, none, or the new one. The node can start from each.
    db.close();
    for (const suffix of ["", "-wal", "-shm"]) await rm(file + suffix, { force: true });
    await rename(copy, file);
    db = open(file);
  },

  restore(bytes, position) {
    return this.restoreChunks([bytes], position);
  },

  // This reads all rows at each snapshot, and `apply` waits meanwhile.
  async stateDigest() {
    const hash = createHash("sha256");
    const first = db.prepare("SELECT * FROM notes ORDER BY title LIMIT 1");
    const after = db.prepare("SELECT * FROM notes WHERE title > ? ORDER BY title LIMIT 100");
    for (let rows = first.all(); rows.length > 0; rows = after.all(rows.at(-1).title)) {
      hash.update(JSON.stringify(rows));
      // The node shares this thread, and must send its heartbeats.
      await setImmediate();
    }
    return hash.digest("hex");
  },
};

const node = await createNode({ config, stateMachine });

async function answer(line) {
  const [command, key, ...words] = line.split(" ");
  if (command.toLowerCase() !== "select") {
    return node.append({ key, value: [command, ...words].join(" ") });
  }
  await node.readable();
  return JSON.stringify(db.prepare(line).all());
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(await answer(line).catch((error) => `failed: ${error.message}`));
}
await node.close();
db.close();
