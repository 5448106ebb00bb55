// This file holds the rules for the names and ids of positions, which all kinds share.
import { createHash } from "node:crypto";
import { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { FIRST_NAMED_ID, REQUEST_ID_BASE } from "../../common/frame.ts";
import {
  type NamedPosition,
  type PositionKind,
  MAX_NAME_BYTES,
  type OpenedPosition,
} from "../../statemachine/positions.ts";

/** An epoch is a u32 in the header of a frame. The id of a name contains its first epoch. */
const MAX_EPOCH = REQUEST_ID_BASE - FIRST_NAMED_ID;

export function hashOf(kind: PositionKind, name: string): string {
  return createHash("sha256").update(`${kind} ${name}`).digest("hex").slice(0, 32);
}

/** Returns the id and the epoch of the opening that follows the epoch `lastEpoch`. */
export function nextOpening(
  lastEpoch: number,
  known: NamedPosition | undefined,
): Pick<OpenedPosition, "epoch" | "id"> {
  if (lastEpoch >= MAX_EPOCH) {
    throw new LogError("BACKPRESSURE", "names were opened too often in this log");
  }
  const epoch = lastEpoch + 1;
  return { id: known?.id ?? FIRST_NAMED_ID + epoch, epoch };
}

/** Returns the epoch in which a name was first opened. */
export function firstEpochOf({ id }: Pick<NamedPosition, "id">): number {
  return id - FIRST_NAMED_ID;
}

/** Throws if a consumer group wants to move to an offset `next` whose record is deleted. */
export function checkKept(group: string, next: number, logStartOffset: number): void {
  if (next >= logStartOffset) return;
  const message = `the group ${group} cannot move to offset ${next}, whose record is deleted`;
  throw new LogError("OFFSET_TRIMMED", message, {
    logStartOffset: Offset(logStartOffset),
    hint: `give an offset from ${logStartOffset} on`,
  });
}

/**
 * Checks the name of a named producer or a consumer group.
 * @throws LogError if the name is empty or too long
 */
export function checkName(kind: PositionKind, name: string): void {
  const bytes = Buffer.byteLength(name);
  if (bytes === 0 || bytes > MAX_NAME_BYTES) {
    throw new LogError(
      "INVALID_ARGUMENT",
      `the name of a ${kind} must have 1 to ${MAX_NAME_BYTES} bytes, not ${bytes}`,
    );
  }
}
