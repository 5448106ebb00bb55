// The two solutions run with the same globals as under their judges.
import { crc32 } from "node:zlib";
import { isError } from "../../common/realms.ts";
import { ADVICE } from "../log/advice.ts";
import type { Disk, Log } from "../log/starter.ts";
import { Program } from "../raft/program.ts";
import type { RaftNode, Start } from "../raft/starter.ts";
import { type Compiled, endsWithin, placeOf } from "../student-code.ts";
import { StudentProgram } from "../student-program.ts";

/** A segment holds about 15 entries, so that there is soon something to see. */
const SEGMENT_BYTES = 1024;
const CALL_LIMIT_MS = 10_000;

export interface Solutions {
  readonly raft: Compiled;
  readonly log: Compiled;
}

const print = (values: unknown[]): void => console.log(...values);

export function createNode(raft: Compiled, start: Start): RaftNode {
  return new Program(raft).createNode(start, print);
}

export function openLog(log: Compiled, disk: Disk, segmentBytes = SEGMENT_BYTES): Log {
  const start = { disk, segmentBytes, crc32: (bytes: Uint8Array) => crc32(bytes) };
  return new StudentProgram(log, ADVICE).start("openLog", start, print) as Log;
}

/** A process in an endless loop would not even notice that its supervisor is gone. */
export function withTimeLimit<Result>(work: () => Result): Result {
  let result: Result | undefined;
  if (endsWithin(CALL_LIMIT_MS, () => void (result = work()))) return result as Result;
  throw new Error(`a call took more than ${CALL_LIMIT_MS / 1000} s: does a loop never end?`);
}

/** Returns an error's message with its lines in the solutions. */
export function explain({ raft, log }: Solutions, thrown: unknown): string {
  if (!isError(thrown)) return `the code threw ${String(thrown)}`;
  return `${thrown.message}${placeOf(log, thrown)}${placeOf(raft, thrown)}`;
}
