import type { RunRecord } from "../../../../../src/testing/sim/observations/history.ts";
import {
  emptyKafkaRecord,
  type KafkaRecord,
} from "../../../../../src/testing/sim/observations/kafka-record.ts";
import type {
  Delivery,
  ProgramsRecord,
  Tenure,
} from "../../../../../src/testing/sim/observations/programs-record.ts";
import { goodRun, PROGRAMS } from "./good-run.ts";

const seen = (programs: Partial<ProgramsRecord>) => (): RunRecord => ({
  ...goodRun(),
  programs: { ...PROGRAMS, ...programs },
});

function delivered(offsets: readonly number[], changes: Partial<Delivery> = {}) {
  const values = goodRun().logs[0]?.entries.flatMap((entry) => entry.values) ?? [];
  const records = offsets.map((offset) => ({ offset, value: values[offset] ?? "" }));
  return seen({ deliveries: [{ client: "t1", from: 0, records, skipped: 0, ...changes }] });
}

/** Two members have shared two partitions, which must be even at 500 ms. */
const shared =
  (...tenures: readonly Tenure[]) =>
  (): RunRecord => ({
    ...goodRun(),
    sharedTopic: { partitions: 2, tenures, calm: [{ timeMs: 500, members: ["m1", "m2"] }] },
  });
const FIRST_TENURE = { member: "m1", partition: 0, fromMs: 10 };

const byKafka = (kafka: Partial<KafkaRecord>) =>
  seen({ kafka: { ...emptyKafkaRecord(), ...kafka } });

const FIRST_COMMIT = {
  turn: { client: "km1", joiningMs: 50, assignedMs: 60 },
  position: 1,
  invokedMs: 100,
  acknowledgedMs: 110,
};
const SECOND_COMMIT = {
  turn: { client: "km2", joiningMs: 150, assignedMs: 160 },
  position: 2,
  invokedMs: 200,
  acknowledgedMs: 210,
};

/** The Kafka group commits 1 and then 2, and afterwards a member asks for the position. */
function continuedAt(position: number | undefined, handled = [0, 1, 2]) {
  return byKafka({
    handled,
    commits: [FIRST_COMMIT, SECOND_COMMIT],
    positions: [{ client: "km1", position, invokedMs: 300, settledMs: 310 }],
  });
}

const AT_START = { client: "km1", position: 0, metadata: "", invokedMs: 300, settledMs: 310 };

/** One run for each way in which a program can be misled. */
export const PLANTED_PROGRAMS = [
  {
    check: "delivery",
    title: "a tail leaves out a record",
    plant: delivered([0, 2], { skipped: 1 }),
    message: "t1 never got b",
  },
  {
    check: "delivery",
    title: "a tail repeats a record",
    plant: delivered([0, 1, 1]),
    message: "t1 got 1 after 1",
  },
  {
    check: "delivery",
    title: "a tail delivers another value",
    plant: delivered([], { records: [{ offset: 0, value: "x" }] }),
    message: "t1 got x at 0",
  },
  {
    check: "delivery",
    title: "a tail reports a wrong number of skipped records",
    plant: delivered([0, 1], { skipped: 3 }),
    message: "t1 missed 0 records, and its tail reports 3",
  },
  {
    check: "imports",
    title: "an import has a hole",
    plant: seen({ imports: [{ client: "i1", lines: ["b", "x", "c"] }] }),
    message: "i1 has written c, and not x before it",
  },
  {
    check: "imports",
    title: "an import lacks its beginning, and nothing was deleted",
    plant: seen({ imports: [{ client: "i1", lines: ["x", "b"] }] }),
    message: "i1 has written b, and not x before it",
  },
  {
    check: "finished-work",
    title: "a group has passed a record that was not printed",
    plant: () => ({
      ...seen({ printed: [0, 2] })(),
      names: [
        { nodeId: "n1", appliedIndex: 6, names: [{ kind: "group", name: "printers", next: 3 }] },
      ] as const,
    }),
    message: "the group is at 3, and b was never printed",
  },
  {
    check: "finished-work",
    title: "a group has passed a record whose handler has not returned",
    plant: () => ({
      ...seen({ groupWork: { finished: [0, 2], overtaken: [] } })(),
      names: [
        { nodeId: "n1", appliedIndex: 6, names: [{ kind: "group", name: "w", next: 3 }] },
      ] as const,
    }),
    message: "the group is at 3, and no handler of b has returned",
  },
  {
    check: "finished-work",
    title: "two handlers of one key have run at once",
    plant: () => ({
      ...seen({ groupWork: { finished: [], overtaken: [1] } })(),
      names: [{ nodeId: "n1", appliedIndex: 6, names: [] }] as const,
    }),
    message: "the handler of offset 1 ran beside another of its key",
  },
  {
    check: "finished-work",
    title: "busy members get records again",
    plant: () => ({ ...goodRun(), backlog: { fromMs: 7000, untilMs: 9000, handled: [0, 1, 0] } }),
    message: "busy members handled 2 records 3 times",
  },
  {
    check: "finished-work",
    title: "a member goes on without its leader",
    plant: seen({ absences: [{ client: "g", fromMs: 300, iterations: 2 }] }),
    message: "g got records 2 times while it could not renew its lease",
  },
  {
    check: "delivery",
    title: "a Kafka consumer has to jump, although nothing was trimmed",
    plant: byKafka({ jumps: [{ client: "kc1", timeMs: 300, offset: 2 }] }),
    message: "kc1 got OFFSET_OUT_OF_RANGE for 2, which was not trimmed",
  },
  {
    check: "finished-work",
    title: "a Kafka group has passed a record that was not handled",
    plant: continuedAt(2, [0]),
    message: "the Kafka group was at 2, and b was never handled",
  },
  {
    check: "finished-work",
    title: "a Kafka group continues at an earlier commit",
    plant: continuedAt(1),
    message: "km1 received 1, which is not the latest commit",
  },
  {
    check: "finished-work",
    title: "a Kafka group continues at a position that was never committed",
    plant: continuedAt(3),
    message: "km1 received 3, which is not the latest commit",
  },
  {
    check: "finished-work",
    title: "a Kafka group that is newer than its partition is sent to offset 0",
    plant: byKafka({ positions: [AT_START] }),
    message: "km1 received 0, which is not the latest commit",
  },
  {
    check: "finished-work",
    title: "a Kafka group is sent back to the start of an added partition",
    plant: byKafka({
      handled: [0],
      commits: [FIRST_COMMIT],
      positions: [{ ...AT_START, mayBeginAtZero: true }],
    }),
    message: "km1 received 0, which is not the latest commit",
  },
  {
    check: "finished-work",
    title: "a Kafka group has lost its commits",
    plant: continuedAt(undefined),
    message: "km1 received no commit",
  },
  {
    check: "finished-work",
    title: "a replaced member moves a Kafka group back",
    plant: byKafka({
      handled: [0, 1],
      commits: [SECOND_COMMIT, { ...FIRST_COMMIT, invokedMs: 300, acknowledgedMs: 310 }],
    }),
    message: "km1 committed 1 after km2 had replaced it",
  },
  {
    check: "finished-work",
    title: "a new coordinator does not know a member",
    plant: byKafka({ earlyDismissals: [{ client: "km1", timeMs: 300 }] }),
    message: "km1 lost its membership before its session was over",
  },
  {
    check: "finished-work",
    title: "a Kafka group gets its position without the metadata",
    plant: byKafka({
      handled: [0],
      commits: [{ ...FIRST_COMMIT, metadata: "note" }],
      positions: [{ client: "km1", position: 1, metadata: "", invokedMs: 300, settledMs: 310 }],
    }),
    message: "km1 received 1, which is not the latest commit of its group",
  },
  {
    check: "finished-work",
    title: "Kafka clients make no progress after the faults",
    plant: byKafka({ unfinished: "the Kafka group has not reached offset 5" }),
    message: "after the faults, the Kafka group has not reached offset 5",
  },
  {
    check: "shared-partitions",
    title: "a member takes a partition before the other has given it up",
    plant: shared(
      FIRST_TENURE,
      { member: "m1", partition: 1, fromMs: 10, untilMs: 300 },
      { member: "m2", partition: 1, fromMs: 200 },
    ),
    message: "m2 takes partition 1 while m1 has it",
  },
  {
    check: "shared-partitions",
    title: "nobody takes a partition",
    plant: shared(FIRST_TENURE),
    message: "partition 1 stays without a member",
  },
  {
    check: "shared-partitions",
    title: "one member keeps all partitions",
    plant: shared(FIRST_TENURE, { ...FIRST_TENURE, partition: 1 }),
    message: "the members keep 2, 0 partitions",
  },
  {
    check: "right-cluster",
    title: "another cluster serves a call",
    plant: () => ({ ...goodRun(), misdirected: [{ call: "Trim", timeMs: 100 }] }),
    message: "another cluster served a call of Trim",
  },
  {
    check: "errors",
    title: "a program gets an exception",
    plant: seen({ surprises: [{ client: "p1", timeMs: 100, error: "an exception: x" }] }),
    message: "p1 got an exception: x",
  },
];
