import type { Figure } from "../figure.ts";
import type { ScaleFigures } from "./figures.ts";

/** Returns the figures that have a goal, for each length of the log. */
export function scaleFigures(scale: ScaleFigures): readonly Figure[] {
  return [
    ...scale.tails.flatMap(({ gigabytes, coldMbPerSecond, readers }): readonly Figure[] => [
      {
        name: "tail",
        what: `reader of raw frames from cold files, ${gigabytes} GB`,
        unit: "MB/s",
        better: "higher",
        goal: 250,
        rounds: [{ value: coldMbPerSecond }],
      },
      {
        name: "tail",
        what: `reader of decoded records, ${gigabytes} GB`,
        unit: "MB/s",
        better: "higher",
        goal: 0.5,
        against: "raw frames",
        rounds: readers.map(({ rawMbPerSecond, decodedMbPerSecond }) => ({
          value: decodedMbPerSecond,
          against: rawMbPerSecond,
        })),
      },
    ]),
    ...scale.restarts.map(
      ({ gigabytes, servingMs }): Figure => ({
        name: "restart",
        what: `killed follower serves again, ${gigabytes} GB`,
        unit: "ms",
        better: "lower",
        goal: 1000,
        rounds: [{ value: servingMs }],
      }),
    ),
    ...scale.memory.map(
      ({ gigabytes, name, leaderPeakMib, followersPeakMib }): Figure => ({
        name: "memory",
        what: `memory of a node under ${name}, ${gigabytes} GB`,
        unit: "MiB",
        better: "lower",
        goal: 160,
        rounds: [{ value: Math.max(leaderPeakMib, ...followersPeakMib) }],
      }),
    ),
    ...scale.catchUps.map(
      ({ gigabytes, mbPerSecond }): Figure => ({
        name: "catch-up",
        what: `wiped follower catches up, ${gigabytes} GB`,
        unit: "MB/s",
        better: "higher",
        goal: 100,
        rounds: [{ value: mbPerSecond }],
      }),
    ),
    ...scale.lookups.map(
      ({ gigabytes, by, mostReads }): Figure => ({
        name: "lookup",
        what: `most disk reads of a lookup by ${by}, ${gigabytes} GB`,
        unit: "reads",
        better: "lower",
        goal: 2,
        rounds: [{ value: mostReads }],
      }),
    ),
  ];
}

/** Returns a line for each of the other results. */
export function scaleLines(scale: ScaleFigures): readonly string[] {
  return [
    ...scale.tails.map((tail) =>
      [
        `tail: ${tail.gigabytes} GB: CPU seconds for each GB:`,
        `follower ${tail.nodeCpuSeconds.toFixed(1)},`,
        `reader ${tail.readerCpuSeconds.toFixed(1)}; beside batches the reader gets`,
        `${tail.liveMbPerSecond.toFixed(0)} MB/s and ends ${tail.liveLag} records behind.`,
      ].join(" "),
    ),
    ...scale.restarts.map(
      ({ gigabytes, segments, cpuMs, readMib, memory }) =>
        `restart: ${gigabytes} GB, ${segments} segments: ${cpuMs.toFixed(0)} ms of CPU, ` +
        `${readMib.toFixed(1)} MiB read, RSS ${memory.rssMib} MiB, at most ${memory.peakMib}.`,
    ),
    ...scale.memory.map(
      ({ gigabytes, name, leaderPeakMib, followersPeakMib }) =>
        `memory: ${gigabytes} GB, ${name}: at most ${leaderPeakMib} MiB on the leader, ` +
        `${followersPeakMib.join(" and ")} on the followers.`,
    ),
    ...scale.catchUps.map((catchUp) =>
      [
        `catch-up: ${catchUp.gigabytes} GB in ${catchUp.seconds.toFixed(1)} s;`,
        "CPU seconds for each GB:",
        `leader ${catchUp.leaderCpuSeconds.toFixed(1)}, follower`,
        `${catchUp.followerCpuSeconds.toFixed(1)}; RSS at most ${catchUp.leaderPeakMib} and`,
        `${catchUp.followerPeakMib} MiB.`,
      ].join(" "),
    ),
    ...scale.lookups.map(
      ({ gigabytes, by, lookups, meanReads, p50Ms, mostMs }) =>
        `lookup: ${gigabytes} GB, ${lookups} lookups by ${by}: ${meanReads.toFixed(2)} reads on ` +
        `average, p50 ${p50Ms.toFixed(2)} ms, at most ${mostMs.toFixed(0)} ms.`,
    ),
  ];
}
