import { KEYED_TOPIC } from "../../../../../src/testing/sim/clients/keyed-topic.ts";
import type {
  HeldLogs,
  NamedLogsRecord,
  RunRecord,
} from "../../../../../src/testing/sim/observations/history.ts";
import { goodRun, LIVE_LOG, OLD_LOG } from "./good-run.ts";
import { END, type OptionOverrides, withTrace } from "./planting.ts";
import { TraceBuilder } from "./trace-builder.ts";

function withLogs(change: (logs: NamedLogsRecord) => Partial<NamedLogsRecord>): () => RunRecord {
  return () => {
    const run = goodRun();
    return { ...run, namedLogs: { ...run.namedLogs, ...change(run.namedLogs) } };
  };
}

function withHeld(change: (held: HeldLogs) => Partial<HeldLogs>): () => RunRecord {
  return withLogs(({ held }) => ({ held: held?.map((one) => ({ ...one, ...change(one) })) }));
}

function withLiveLog(change: (record: RunRecord) => Partial<RunRecord>): () => RunRecord {
  return withLogs(({ logs }) => ({
    logs: logs.map((log) =>
      log.id === LIVE_LOG ? { ...log, record: { ...log.record, ...change(log.record) } } : log,
    ),
  }));
}

/** The group of `orders` has no results, and is at `next` of the default log. */
function withGroupAt(next: number, snapshotEnd = 0): () => RunRecord {
  const entry = (index, baseOffset, value) => ({
    index,
    term: 2,
    chain: 702,
    baseOffset,
    values: [value],
  });
  const plant = withLiveLog(() => ({
    logs: [{ nodeId: "n2", snapshotEnd, entries: [entry(1, 0, `${LIVE_LOG} a`)] }],
    names: [{ nodeId: "n2", appliedIndex: 1, names: [{ kind: "group", name: "s", next }] }],
  }));
  return () => {
    const run = plant();
    const input = { client: "a1", values: ["a1-1-0"], invokedMs: 4600, settledMs: 4610 };
    return {
      ...run,
      appends: [...run.appends, { ...input, outcome: "acknowledged", offset: 5 }],
      logs: run.logs.map((log) => ({ ...log, entries: [...log.entries, entry(7, 5, "a1-1-0")] })),
    };
  };
}

/** Planted violations in named logs. */
export const LOGS: readonly OptionOverrides[] = [
  {
    check: "names",
    title: "a group has passed a record of its source without a result",
    plant: withGroupAt(6),
    message: `the group of orders (${LIVE_LOG}) has passed a1-1-0 at 5, and there is no result`,
  },
  {
    check: "names",
    title: "it has done so in a log that is trimmed",
    plant: withGroupAt(6, 1),
    message: "has passed a1-1-0 at 5, and there is no result",
  },
  {
    check: "names",
    title: "a group is beyond the end of its source",
    plant: withGroupAt(7),
    message: "is at 7, and its source ends at 6",
  },
  {
    check: "own-log",
    title: "a tail gets a record of the log that had the name before",
    plant: withLiveLog(() => {
      const records = [{ offset: 0, value: `${OLD_LOG} a` }];
      const deliveries = [{ client: "t1", from: 0, records, skipped: 0 }];
      return { programs: { deliveries, imports: [], printed: [], surprises: [] } };
    }),
    message: `was appended to orders (${OLD_LOG}), and is in orders (${LIVE_LOG})`,
  },
  {
    check: "key-home",
    title: "a partition accepts a key of another one",
    plant: withLogs(({ changes, logs }) => ({
      changes: changes.map((change) => ({ ...change, name: "people@1" })),
      logs: logs.map((log) => {
        const appends = log.record.appends.map((one) => ({
          ...one,
          keys: [KEYED_TOPIC.keys[0][0]],
        }));
        return { ...log, name: "people@1", record: { ...log.record, appends } };
      }),
    })),
    message: "partition 1 of people has accepted the key",
  },
  {
    check: "election-safety",
    title: "two nodes win one term of a named log",
    plant: withLiveLog(({ trace }) => ({
      trace: trace.flatMap((event) => [event, { ...event, node: "n3" }]),
    })),
    message: `orders (${LIVE_LOG}): n2 and n3 both win term 1`,
  },
  {
    check: "catalogue",
    title: "a log is deleted without a request",
    plant: withLogs(({ changes }) => ({
      changes: changes.filter(({ kind }) => kind !== "delete"),
    })),
    message: `orders (${OLD_LOG}) is deleted, and no request can have done so`,
  },
  {
    check: "catalogue",
    title: "a log exists that nobody has created",
    plant: withLogs(({ changes }) => ({
      changes: changes.filter(({ kind }) => kind !== "create"),
    })),
    message: "exists, and no request can have created it",
  },
  {
    check: "catalogue",
    title: "the directory of a deleted log stays",
    plant: withHeld(() => ({ stored: [OLD_LOG, LIVE_LOG] })),
    message: `n1 keeps the directory of the deleted log ${OLD_LOG}`,
  },
  {
    check: "catalogue",
    title: "the replica of a deleted log stays",
    plant: withHeld(({ members, open }) => ({ open: [...open, { id: OLD_LOG, members }] })),
    message: `n1 runs the deleted log ${OLD_LOG}`,
  },
  {
    check: "catalogue",
    title: "a member lacks a log",
    plant: withHeld(() => ({ open: [] })),
    message: `n1 has no replica of the log ${LIVE_LOG}`,
  },
  {
    check: "log-members",
    title: "a late node begins a log with other founders",
    plant: withLiveLog(() => ({
      trace: new TraceBuilder()
        .add(2200, "n1", 0, "log.created", { founders: "n1, n2, n3" })
        .add(END, "n4", 0, "log.created", { founders: "n1, n2, n4" }).events,
    })),
    message: `n4 begins orders (${LIVE_LOG}) with n1, n2, n4, not n1, n2, n3`,
  },
  {
    check: "log-members",
    title: "a log keeps other members than the default log",
    plant: withHeld(() => ({
      open: [{ id: LIVE_LOG, members: { roles: "voters n1 n2", votes: true } }],
    })),
    message: "has voters n1 n2, and the default log has voters n1 n2 n3",
  },
  {
    check: "log-members",
    title: "a node leaves the default log while it votes in another",
    plant: withTrace((trace) =>
      trace
        .add(END, "n3", 2, "members.changed", { index: 7, voters: "n2, n3" })
        .add(END, "n3", 2, "entry.committed", { index: 7, ofTerm: 2 }),
    ),
    message: `entry 7 removes n1, which still votes in orders (${LIVE_LOG})`,
  },
];
