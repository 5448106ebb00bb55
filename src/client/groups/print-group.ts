import { LogError } from "../../common/errors.ts";
import { within } from "../../common/scope.ts";
import type { TopicGroup } from "./topic-group.ts";
import type { GroupConsumer, GroupOptions } from "./group-api.ts";
import type { Log } from "../log.ts";
import type { LogRecord } from "../record.ts";

/** The destination to which the records of a group are printed. */
export interface RecordOutput {
  /** Records share a write up to about this size. */
  readonly maxBytes: number;
  /** Resolves when all bytes of the records have left the process. Rejects if they cannot. */
  write(records: readonly LogRecord[]): Promise<void>;
}

export interface PrintOptions
  extends Pick<GroupOptions, "from" | "key" | "keyPrefix" | "onSkipped" | "onTrimmed"> {
  /** The number of records to print, 1 or more. If omitted, there is no limit. */
  readonly count?: number | undefined;
  /** Stops printing after the current write. */
  readonly signal?: AbortSignal | undefined;
  /** Stops waiting for a pending write, whose records then come again. Default: `signal`. */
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
  await using group = client.group(name, {
    ...options,
    autoCommit: true,
  }) as TopicGroup<Uint8Array>;

  let printed: LogRecord | undefined;
  let left = count ?? Number.POSITIVE_INFINITY;
  // The group commits the records of a write only when the loop has asked for the next ones.
  for await (const part of group.arrays((records, first) => endOfWrite(records, first, output))) {
    const records = part.slice(0, left);
    try {
      await within(abandon, output.write(records));
    } catch (thrown) {
      if (abandon.aborted) break;
      throw thrown;
    }
    printed = records.at(-1);
    left -= records.length;
    if (left === 0) return await group.commit(printed);
  }

  if (printed !== undefined) await commitUnlessReplaced(group, printed);
}

function endOfWrite(records: readonly LogRecord[], first: number, output: RecordOutput): number {
  let bytes = 0;
  for (let at = first; at < records.length; at++) {
    bytes += printedSize(records[at] as LogRecord);
    if (at > first && bytes > output.maxBytes) return at;
  }
  return records.length;
}

/** An estimate of the bytes that the numbers and names of a record take in JSON. */
const PRINTED_OVERHEAD_BYTES = 128;

function printedSize({ headers, key, value }: LogRecord): number {
  let size = PRINTED_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
  for (const [name, text] of headers) size += name.length + text.length + '"":"",'.length;
  return size;
}

/** Commits the record. Unlike `close`, this function reports a failed commit. */
async function commitUnlessReplaced(group: GroupConsumer, record: LogRecord): Promise<void> {
  try {
    await group.commit(record);
  } catch (thrown) {
    if (LogError.from(thrown).code !== "PRODUCER_FENCED") throw thrown;
  }
}
