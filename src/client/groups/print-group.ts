import { LogError } from "../../common/errors.ts";
import { within } from "../../common/scope.ts";
import type { GroupConsumer, GroupOptions } from "./group.ts";
import type { Log } from "../log.ts";
import type { LogRecord } from "../record.ts";

/** The destination to which the records of a group are printed. */
export interface RecordOutput {
  /** Resolves when all bytes of the record have left the process. Rejects if they cannot. */
  write(record: LogRecord): Promise<void>;
}

export interface PrintOptions
  extends Pick<GroupOptions, "from" | "key" | "keyPrefix" | "onSkipped" | "onTrimmed"> {
  /** The number of records to print, 1 or more. If omitted, there is no limit. */
  readonly count?: number | undefined;
  /** Stops printing after the current record. */
  readonly signal?: AbortSignal | undefined;
  /** Stops waiting for a pending write, whose record is then delivered again. Default: `signal`. */
  readonly abandon?: AbortSignal | undefined;
}

/**
 * Prints records as a member of the group, for `balsa tail --group`. A record is committed only
 * after it has left the process. However the function ends, it tries to commit all such records.
 * @throws the error of the output; LogError if the log cannot be read, or the last commit fails
 */
export async function printGroup(
  client: Log,
  name: string,
  output: RecordOutput,
  { abandon: given, count, ...options }: PrintOptions = {},
): Promise<void> {
  const abandon = given ?? options.signal ?? new AbortController().signal;
  await using group = client.group(name, options);

  let printed: LogRecord | undefined;
  let left = count ?? Number.POSITIVE_INFINITY;
  // The group commits a record only when the loop has asked for the next one.
  for await (const record of group) {
    try {
      await within(abandon, output.write(record));
    } catch (thrown) {
      if (abandon.aborted) break;
      throw thrown;
    }
    printed = record;
    if (--left === 0) return await group.commit(record);
  }

  if (printed !== undefined) await commitUnlessReplaced(group, printed);
}

/** Commits the record. Unlike `close`, this function reports a failed commit. */
async function commitUnlessReplaced(group: GroupConsumer, record: LogRecord): Promise<void> {
  try {
    await group.commit(record);
  } catch (thrown) {
    if (LogError.from(thrown).code !== "PRODUCER_FENCED") throw thrown;
  }
}
