// The moments at which the power fails. Each begins with the step of cutter.cjs that matches
// `firstStep`, and has at least `steps` steps. `provoke` is repeated until a node gets there.
// `prepare` runs once before that, while no cut can come.
import { randomInt } from "node:crypto";
import { NEW_LOGS } from "./new-log.mjs";

const PLAIN = ["default", "orders"];
const COMPACTED = ["prices"];
export const LOGS = [...PLAIN, ...COMPACTED];
export const compacts = (name) => COMPACTED.includes(name);

async function compact({ log, append }) {
  await Promise.all(Array.from({ length: 20 }, () => append(2000)));
  await log.admin.triggerSnapshot();
}

async function trim({ log, oracle, append }) {
  await append(100);
  await log.admin.roll({ withoutRecords: true });
  const { highWatermark } = await log.offsets();
  await Promise.all(Array.from({ length: 20 }, () => append(100)));

  oracle.trimmedTo = highWatermark;
  await log.admin.trim(highWatermark);
}

/** A leader that is cut off takes a record, which it must drop when it meets its successor. */
async function depose({ cluster, log, append, isolate, until }) {
  const leader = await cluster.waitForLeader(log.name);
  await isolate(leader, async () => {
    void append(randomInt(100, 300e3));
    await until("a new leader", () => cluster.claimedLeaders(log.name).some((id) => id !== leader));
  });
  await append(100);
}

/** The others delete entries that a follower lacks. */
async function leaveBehind(round) {
  const { cluster, log, append, isolate, until } = round;
  const leader = await cluster.waitForLeader(log.name);
  const follower = cluster.nodeIds.find((id) => id !== leader);

  await isolate(follower, async () => {
    await append(100);
    const { highWatermark } = await log.offsets();
    await until("the deletion of a segment", async () => {
      await (compacts(log.name) ? compact(round) : trim(round));
      const { segments } = await log.admin.segments({ member: leader });
      return segments.find(({ state }) => state !== "compacted").baseOffset >= highWatermark;
    });
  });
}

const addLog = ({ newLog, log }) => newLog.add(log.name);

export const MOMENTS = [
  { name: "a small append", logs: LOGS, firstStep: /^append.stamped/, steps: 3, withJournal: true },
  {
    name: "a large append",
    logs: PLAIN,
    firstStep: /^write (journal|log\S+) \d{6}/,
    steps: 3,
    withJournal: true,
    provoke: ({ append }) => append(randomInt(2) ? randomInt(50e3, 120e3) : randomInt(120e3, 1e6)),
  },
  { name: "a start", logs: LOGS, firstStep: /^/, steps: 36, withJournal: true, isStart: true },
  {
    name: "a roll",
    logs: LOGS,
    firstStep: /^create log\S+index/,
    steps: 7,
    provoke: ({ append }) => Promise.all(Array.from({ length: 8 }, () => append(8000))),
  },
  {
    name: "a truncation of the end",
    logs: PLAIN,
    firstStep: /^ftruncate log\//,
    steps: 4,
    provoke: depose,
    pauseMs: 1500,
  },
  {
    name: "a truncation of the beginning",
    logs: PLAIN,
    firstStep: /^snapshot.saved/,
    steps: 6,
    provoke: trim,
  },
  { name: "a compaction", logs: COMPACTED, firstStep: /^cleaner:/, steps: 7, provoke: compact },
  {
    name: "the end of a compaction",
    logs: COMPACTED,
    firstStep: /^snapshot.saved/,
    steps: 6,
    provoke: compact,
  },
  {
    name: "a snapshot's transfer",
    logs: [...COMPACTED, ...PLAIN],
    firstStep: /^snapshot.halfway/,
    steps: 20,
    provoke: leaveBehind,
    pauseMs: 1500,
  },
  {
    name: "the staging of a new log",
    logs: NEW_LOGS,
    firstStep: /^create \S+\.part/,
    steps: 63,
    provoke: addLog,
  },
  {
    name: "the first start of a new log",
    logs: NEW_LOGS,
    firstStep: /^create identity/,
    steps: 45,
    provoke: addLog,
  },
  {
    name: "the report of a new log",
    logs: NEW_LOGS,
    firstStep: /^/,
    steps: 3,
    withJournal: true,
    prepare: addLog,
  },
];
