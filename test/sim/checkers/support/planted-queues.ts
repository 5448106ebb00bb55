import type { RunRecord } from "../../../../src/sim/observations/history.ts";
import type { QueuesRecord } from "../../../../src/sim/observations/queues-record.ts";
import {
  BILLS,
  deal,
  give,
  goodQueues,
  letter,
  release,
  results,
  run,
  RUNS,
} from "./good-queues.ts";
import { goodRun } from "./good-run.ts";

function changed(entries: Parameters<typeof goodQueues>[0], others: Partial<QueuesRecord> = {}) {
  return (): RunRecord => ({ ...goodRun(), queues: { ...goodQueues(entries), ...others } });
}

const CALM = { logId: BILLS, fromMs: 700, sourceEnd: 4, errors: [] };

/** One run for each way in which a queue can break its promises. */
export const PLANTED_QUEUES = [
  {
    check: "one-result",
    title: "a job has two entries of results",
    plant: changed({ 10: results(0, 2, "bill of a") }),
    message: "entry 10 has results of attempt 2 of job 0, which was not open",
  },
  {
    check: "one-result",
    title: "the results are those of an earlier attempt",
    plant: changed({ 5: results(0, 1, "bill of a") }),
    message: "attempt 1 of job 0, which was taken from its worker",
  },
  {
    check: "one-result",
    title: "a job is finished without its results",
    plant: changed({ 5: deal({ close: { finished: [0] } }) }),
    message: "job 0 returned [bill of a], and the log has []",
  },
  {
    check: "key-order",
    title: "a job is dealt beside an earlier one of its key",
    plant: changed({
      4: deal({ give: [give(9, 0, 2, 3), give(8, 1)] }),
      7: deal({ give: [give(8, 1)] }),
    }),
    message: "entry 4 deals job 2 while 0 of k1 is open",
  },
  {
    check: "attempts",
    title: "a job runs before its deal is committed",
    plant: changed({}, { runs: RUNS.with(0, run([7, 0, 1], 190)) }),
    message: "ran attempt 1 of job 0 at 190 ms, and no committed entry had dealt it",
  },
  {
    check: "attempts",
    title: "an attempt runs twice",
    plant: changed({}, { runs: [...RUNS, run([7, 0, 1], 250)] }),
    message: "at 250 ms for the second time",
  },
  {
    check: "attempts",
    title: "a closed job is dealt again",
    plant: changed({ 10: deal({ give: [give(9, 3)] }) }),
    message: "entry 10 deals job 3, which is not open",
  },
  {
    check: "attempts",
    title: "a job dies with its neighbour",
    plant: changed(
      { 3: deal({ release: [0, 3].map((at) => release(at, { crashes: 1, step: "park" })) }) },
      { maxAttempts: 1 },
    ),
    message: "job 0 is dead after 0 failures in 1 attempts",
  },
  {
    check: "attempts",
    title: "a job runs twice without a fault",
    plant: changed({}, { calm: { ...CALM, fromMs: 0 } }),
    message: "job 0 ran again at 410 ms, without a fault",
  },
  {
    check: "no-lost-job",
    title: "a job is finished although its handler threw",
    plant: changed({}, { runs: RUNS.with(-1, run([9, 2, 1], 710, "threw")) }),
    message: "closes job 2 as finished, and its last attempt has not returned",
  },
  {
    check: "no-lost-job",
    title: "a dead letter lacks a part of its record",
    plant: changed({ 8: letter(4) }),
    message: "closes job 1 as a dead letter, and no log has its whole record",
  },
  ...(["dropped", "lost", "compacted"] as const).map((closing) => ({
    check: "no-lost-job",
    title: `a job is closed as ${closing} without a cause`,
    plant: changed({ 9: deal({ close: { [closing]: [2], deadLetters: [1] } }) }),
    message: `closes job 2 as ${closing}`,
  })),
  {
    check: "no-lost-job",
    title: "a job stays open after the faults",
    plant: changed({ 9: deal({ close: { deadLetters: [1] } }) }),
    message: "job 2 is not closed after the faults",
  },
];
