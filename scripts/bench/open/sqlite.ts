import { join } from "node:path";

/** The part of `node:sqlite` that is used here. The types of Node 20 lack that module. */
interface Sqlite {
  readonly DatabaseSync: new (
    path: string,
  ) => {
    exec(sql: string): void;
    prepare(sql: string): { run(value: Uint8Array): void };
    close(): void;
  };
}

/** Opens a table in `directory` that is as durable as a log. */
export function openSqlite(directory: string) {
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite") as Sqlite;
  const database = new DatabaseSync(join(directory, "log.db"));
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS log (id INTEGER PRIMARY KEY, value BLOB)`);
  return { database, insert: database.prepare("INSERT INTO log (value) VALUES (?)") };
}
