import { fstatSync, readSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock } from "../../common/system-platform.ts";

/** A file that has not changed for this long counts as complete. */
const QUIET_MS = 1000;
const POLL_MS = 20;
const CHUNK_BYTES = 64 << 10;
/** This many bytes at the end of a file show whether it was rewritten. */
const ENDING_BYTES = 256;

interface Time {
  readonly pause: (ms: number) => Promise<void>;
  readonly wallMs: () => number;
}

const SYSTEM_TIME: Time = { pause: sleep, wallMs: () => systemClock.wallMs() };

/**
 * Yields what is added to a file that was read to its end, until the file is quiet. It cuts the
 * bytes after each `end`, so that the caller can stop at the end of a line. A pipe yields nothing.
 */
export async function* laterBytes(
  fd: number,
  end: number,
  { pause, wallMs } = SYSTEM_TIME,
): AsyncGenerator<Buffer> {
  const stats = fstatSync(fd);
  if (!stats.isFile()) return;

  const ending = bytesBefore(fd, stats.size);
  // A file on another machine may have a time in the future.
  let quietMs = Math.max(0, wallMs() - stats.mtimeMs);
  for (;;) {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    let added = buffer.subarray(0, readSync(fd, buffer));
    // The bytes of a file that was rewritten do not continue the line.
    if (!bytesBefore(fd, stats.size).equals(ending)) return;
    if (added.length > 0) quietMs = 0;
    else if (quietMs >= QUIET_MS) return;

    while (added.length > 0) {
      const length = added.indexOf(end) + 1 || added.length;
      yield added.subarray(0, length);
      added = added.subarray(length);
    }
    await pause(POLL_MS);
    quietMs += POLL_MS;
  }
}

function bytesBefore(fd: number, position: number): Buffer {
  const buffer = Buffer.alloc(Math.min(position, ENDING_BYTES));
  return buffer.subarray(0, readSync(fd, buffer, { position: position - buffer.length }));
}
