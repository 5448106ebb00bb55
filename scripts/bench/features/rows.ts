import {
  APPEND,
  encrypted,
  inProcess,
  JOBS,
  LOOKUP,
  READ,
  segmented,
  START,
  UPKEEP,
  withHeaders,
} from "./loads.ts";
import type { Load } from "./trial.ts";

/** A feature through one interface, and what it is compared with. */
export interface Row {
  readonly name: string;
  readonly load: Load;
  /** The size of the larger input, and what it counts. The smaller one is a tenth of it. */
  readonly size: number;
  readonly unit: string;
  readonly against: string;
  readonly baseline: Load;
  /** The highest ratio that the larger input should have. */
  readonly goal: number | undefined;
}

type Case = readonly [name: string, load: Load, against: string, baseline: Load, goal?: number];

function rows(size: number, unit: string, cases: readonly Case[]): readonly Row[] {
  return cases.map(([name, load, against, baseline, goal]) => {
    return { name, load, size, unit, against, baseline, goal };
  });
}

const IMPORT = ["an import by the library", APPEND.import] as const;
const EXPORT = ["an export by the library", READ.library] as const;

export const ROWS: readonly Row[] = [
  rows(200_000, "records", [
    ["append-open", inProcess(APPEND.library), "the library", APPEND.library],
    ["append-cli", APPEND.cli, ...IMPORT, 1.5],
    ["append-http", APPEND.http, ...IMPORT],
    ["append-grpc", APPEND.grpc, "the library", APPEND.library],
    ["append-kafka", APPEND.kafka, ...IMPORT],
    ["append-pino", APPEND.pino, "pino/file", APPEND.pinoToFile],
    ["append-encrypted", encrypted(APPEND.library), "no encryption", APPEND.library],
    ["append-segments", segmented(APPEND.inTurn), "one segment", APPEND.inTurn],

    ["read-open", inProcess(READ.library), ...EXPORT],
    ["read-cli", READ.cli, ...EXPORT],
    ["read-http", READ.http, ...EXPORT],
    ["read-events", READ.events, ...EXPORT],
    ["read-grpc", READ.grpc, ...EXPORT],
    ["read-kafka", READ.kafka, ...EXPORT],
    ["group-library", READ.group, ...EXPORT],
    ["group-cli", READ.groupCli, ...EXPORT, 2],
    ["group-kafka", READ.groupKafka, ...EXPORT],
    ["watch-library", READ.watch, ...EXPORT],
    ["watch-cli", READ.watchCli, ...EXPORT, 2],

    ["headers-append-library", withHeaders(APPEND.library), "no headers", APPEND.library, 3],
    ["headers-append-http", withHeaders(APPEND.http), "no headers", APPEND.http, 3],
    ["headers-append-kafka", withHeaders(APPEND.kafka), "no headers", APPEND.kafka, 3],
    ["headers-read-library", withHeaders(READ.library), "no headers", READ.library, 3],
    ["headers-read-http", withHeaders(READ.http), "no headers", READ.http, 3],
    ["headers-read-kafka", withHeaders(READ.kafka), "no headers", READ.kafka, 3],

    ["backup-segments", segmented(UPKEEP.backup), "one segment", UPKEEP.backup, 3],
    ["verify-segments", segmented(UPKEEP.verify), "one segment", UPKEEP.verify],
    ["restore", UPKEEP.restore, "a backup", UPKEEP.backup],
    ["compaction", UPKEEP.compaction, ...IMPORT],
    ["recovery", UPKEEP.recovery, "balsa verify", UPKEEP.verify],
    ["catching-up", UPKEEP.catchingUp, ...IMPORT],
  ]),
  rows(30_000, "records", [
    ["append-library", APPEND.library, "NATS", APPEND.nats],
    ["append-conditional", APPEND.ifNew, "no condition", APPEND.each],
    ["read-library", READ.library, "NATS", READ.nats],
    ["start-cli", START.status, "an empty Node.js", START.emptyNode],
    ["start-open", START.open, "SQLite", START.sqlite],
  ]),
  rows(300, "reads", [
    ["short-tail", LOOKUP.shortTail, "read", LOOKUP.read, 1.5],
    ["seek-by-time", LOOKUP.byTime, "read", LOOKUP.read, 1.5],
    ["read-one-http", LOOKUP.http, "read", LOOKUP.read],
  ]),
  rows(3000, "gets", [
    ["gets-16", LOOKUP.getAtOnce, "one caller", LOOKUP.get, 0.8],
    ["gets-16-etcd", LOOKUP.getAtOnce, "etcd", LOOKUP.etcd],
    ["gets-open", LOOKUP.getOpen, "the library", LOOKUP.get],
    ["gets-http", LOOKUP.getHttp, "the library", LOOKUP.get],
    ["gets-grpc", LOOKUP.getGrpc, "the library", LOOKUP.get],
  ]),
  rows(30_000, "jobs", [
    ["jobs-first", JOBS.first, "NATS", JOBS.firstNats],
    ["jobs-retried", JOBS.retried, "NATS", JOBS.retriedNats, 2.5],
    ["jobs-open", inProcess(JOBS.library), "the library", JOBS.library],
  ]),
  rows(1000, "jobs", [["jobs-cli", JOBS.cli, "xargs", JOBS.xargs]]),
].flat();

/**
 * Returns the rows with these names. A name that ends with `*` stands for all that begin so.
 * @throws Error if a name selects no row
 */
export function rowsIn(list: string): readonly Row[] {
  const selected = list.split(",").flatMap((wanted) => {
    const found = ROWS.filter(({ name }) =>
      wanted.endsWith("*") ? name.startsWith(wanted.slice(0, -1)) : name === wanted,
    );
    if (found.length > 0) return found;
    throw new Error(`--only ${wanted}: there is ${ROWS.map(({ name }) => name).join(", ")}`);
  });
  return [...new Set(selected)];
}
