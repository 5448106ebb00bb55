// A program may store its position with its data, and give it to `work` as the option `position`.
import { copyError, invalid, LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { openScope } from "../connection/calls.ts";
import { startOffset } from "../reading/positions.ts";
import { shownOption } from "../shown-values.ts";
import type { ActivePeriod } from "./active-period.ts";
import type { Commits } from "./commits.ts";
import { type GroupPartition, seekCommand } from "./group-partitions.ts";
import type { GroupRun } from "./group-run.ts";
import { checkReadable } from "./partition-reader.ts";

/**
 * Moves the group to what `position` has returned. If the program cannot continue there, nothing
 * moves. Returns false if the run or the period has ended meanwhile.
 */
export async function continueAt<V>(
  given: unknown,
  run: GroupRun<V>,
  commits: Commits<V>,
  period: ActivePeriod,
): Promise<boolean> {
  const { home, source } = commits.membership.partition;
  const { name, partition } = source.binding;
  using scope = openScope(home, {}).follow(run.signal).follow(period.scope.signal);
  const { signal } = scope;

  try {
    if (given === undefined || given === null) {
      await commits.seek(await startOffset(source, "start", { signal }), signal);
      return true;
    }

    const offset = offsetIn(given, `position(${partition})`, run.partitions.logId ?? "");
    // The program has all its records, although retention may have deleted those passed over.
    if (offset >= period.passedFrom && offset <= period.finished) return true;

    await startOffset(source, { offset }, { signal });
    await checkReadable(run, commits.membership, offset, signal);
    await commits.seek(offset, signal, false);
    return true;
  } catch (thrown) {
    const error = LogError.from(thrown);
    if (run.signal.aborted || (period.isOver && error.code === "PRODUCER_FENCED")) return false;
    throw errorAbout(name, error);
  }
}

/** @throws LogError INVALID_ARGUMENT unless `given` is a position in the log with this id */
function offsetIn(given: unknown, call: string, ownId: string): number {
  const { logId, offset: stored } = Object(given) as { logId?: unknown; offset?: unknown };
  if (typeof logId !== "string") {
    const what = typeof given === "object" ? `the logId ${shownOption(logId)}` : shownOption(given);
    throw invalid(
      `${call} returned ${what}, but an offset needs the id of its log`,
      "store group.logId with each offset, and return { logId, offset }; " +
        `offsets that were stored from this very log get the id "${ownId}"`,
    );
  }

  // Drivers of databases return a large integer as a string or a bigint.
  const isWhole = ["bigint", "number", "string"].includes(typeof stored);
  const offset = isWhole && /^\d+$/.test(String(stored)) ? Number(stored) : Number.NaN;
  if (!Number.isSafeInteger(offset)) {
    throw invalid(
      `${call} returned the offset ${shownOption(stored)}, which is not a whole number`,
      "return the offset of the next record, or nothing to begin at the start",
    );
  }

  if (logId === ownId) return offset;
  throw invalid(
    `${call} returned an offset of the log "${logId}", but this log is "${ownId}": ` +
      "it was restored, rescued or created again",
    "to rebuild the program's data, delete it with its positions; to keep it, store the new id, " +
      "and lower each offset that lies beyond the point at which the restored partition ended",
  );
}

/** Gives an error the advice that works when the program decides where the group continues. */
export function adviseOwnPosition(error: LogError, partition: GroupPartition): LogError {
  const { code, logStartOffset } = error;
  if (code === "OFFSET_BEYOND_END") {
    const hint = `${seekCommand(partition, "start")} lets it start again, at its stored position`;
    return copyError(error, { hint });
  }

  if (code !== "OFFSET_TRIMMED" || logStartOffset === undefined) return error;
  return copyError(error, {
    hint:
      "the program's data lacks records that are deleted: take a newer backup of that data, " +
      `or store the position ${logStartOffset} to go on without them`,
  });
}
