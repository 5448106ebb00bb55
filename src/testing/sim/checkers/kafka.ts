import type { RunRecord } from "../observations/history.ts";
import type { GroupCommit, GroupPosition } from "../observations/kafka-record.ts";
import type { Findings } from "./check.ts";
import { factOf } from "./cluster-logs.ts";

/** Checks that a Kafka consumer was made to jump only from an offset that had been trimmed. */
export function checkJumps({ programs, trace }: RunRecord, found: Findings): void {
  for (const { client, offset, timeMs } of programs?.kafka?.jumps ?? []) {
    const wasTrimmed = trace.some(
      (event) =>
        event.event === "log.trimmed" &&
        event.time <= timeMs &&
        offset < (factOf(event, "logStartOffset") ?? 0),
    );
    if (wasTrimmed) continue;
    const message = `${client} got OFFSET_OUT_OF_RANGE for ${offset}, which was not trimmed`;
    found.add(message, { offset, timeMs });
  }
}

/**
 * Checks that a Kafka group always continues at its latest commit, that a replaced member cannot
 * move it, that members outlive their coordinator, and that new clients finish their work
 * after the faults.
 */
export function checkKafkaGroup({ programs, trace }: RunRecord, found: Findings): void {
  const { commits = [], positions = [], unfinished } = programs?.kafka ?? {};
  for (const read of positions) {
    if (isLatest(read, commits)) continue;
    const { client, position = "no commit", settledMs } = read;
    const message = `${client} received ${position}, which is not the latest commit of its group`;
    found.add(message, { timeMs: settledMs });
  }

  for (const { acknowledgedMs, invokedMs, position, turn } of commits) {
    const later = commits.find(
      (other) =>
        other.turn.joiningMs > turn.assignedMs && (other.acknowledgedMs ?? Infinity) < invokedMs,
    );
    if (acknowledgedMs === undefined || later === undefined) continue;
    found.add(`${turn.client} committed ${position} after ${later.turn.client} had replaced it`, {
      timeMs: acknowledgedMs,
    });
  }

  // A Kafka group coordinator with a full disk cannot store a group's members, so the next
  // coordinator may not know them. An early loss of membership is therefore a finding only if no
  // disk ran low before it.
  const lowMs = trace.find(({ event }) => event === "disk.low")?.time ?? Infinity;
  for (const { client, timeMs } of programs?.kafka?.earlyDismissals ?? []) {
    if (timeMs < lowMs) {
      found.add(`${client} lost its membership before its session was over`, { timeMs });
    }
  }

  if (unfinished !== undefined) found.add(`after the faults, ${unfinished}`);
}

/**
 * Whether the position was committed, and was not certainly replaced before the read began. A
 * commit may go back, so the highest position need not be the latest.
 */
function isLatest(read: GroupPosition, commits: readonly GroupCommit[]): boolean {
  const before = commits.filter(({ acknowledgedMs = Infinity }) => acknowledgedMs < read.invokedMs);
  if (read.position === undefined) return before.length === 0;
  const isStart = read.mayBeginAtZero === true && read.position === 0 && read.metadata === "";
  if (isStart && before.length === 0) return true;

  const replacedUntilMs = Math.max(...before.map(({ invokedMs }) => invokedMs));
  return commits.some(
    ({ metadata, position, invokedMs, acknowledgedMs = Infinity }) =>
      position === read.position &&
      metadata === read.metadata &&
      invokedMs <= read.settledMs &&
      acknowledgedMs >= replacedUntilMs,
  );
}
