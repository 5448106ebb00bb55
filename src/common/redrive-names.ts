// This file names the producers in which a log of jobs remembers facts about its dead letters.
import { createHash } from "node:crypto";
import type { LogId } from "./log-id.ts";
import { storedName } from "./stored-name.ts";

/**
 * This producer's sequence is the offset of the first letter that was not sent back yet. The name
 * has the partition of the letters, because nothing else knows it once their topic is deleted.
 */
export function redriveName(letters: LogId, queue: string, partition = 0): string {
  const name = `redrive-${hashOfParts([letters, queue])}`;
  return partition === 0 ? name : `${name}-${partition}`;
}

/**
 * A restored or copied log of jobs has this producer. The letters before its sequence that name the
 * log `formerName` were written for jobs that the new log has too.
 */
export function formerLettersName(letters: LogId, formerName: string): string {
  return `redrive-copied-${hashOfParts([letters, storedName(formerName)])}`;
}

export function hashOfParts(parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash("sha256");
  for (const part of parts) hash.update(`${part.length}:`).update(part);
  return hash.digest("hex").slice(0, 24);
}
