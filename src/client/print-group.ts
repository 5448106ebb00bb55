import { LogError } from "../common/errors.ts";
import { within } from "../common/scope.ts";
import type { GroupConsumer, GroupOptions } from "./group.ts";
import type { Log } from "./log.ts";
import type { LogRecord } from "./record.ts";

/** Where the records of a group are printed. */
export interface RecordOutput {
  /** Resolves when all bytes of the record have left the process. Rejects if they cannot. */
  write(record: LogRecord): Promise<void>;
}

export interface PrintOptions
  extends Pick<GroupOptions, "from" | "key" | "keyPrefix" | "onSkipped" | "onTrimmed"> {
  /** Ends after so many records, 1 or more. Absent: never. */
  readonly count?: number | undefined;
  /** No further record is printed. */
  readonly signal?: AbortSignal | undefined;
  /** Ends the wait for a write that is under way; its record comes again. Default: `signal`. */
  readonly abandon?: AbortSignal | undefined;
}

/**
 * `balsa tail --group`: prints records as a member of the group. A record is committed only after
 * it has left the process, and however this ends, it tries to commit all such records.
 * @throws the error of the output; LogError when the log cannot be read, or the last commit fails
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

/** Unlike `close`, this reports a commit that fails. */
async function commitUnlessReplaced(group: GroupConsumer, record: LogRecord): Promise<void> {
  try {
    await group.commit(record);
  } catch (thrown) {
    if (LogError.from(thrown).code !== "PRODUCER_FENCED") throw thrown;
  }
}
