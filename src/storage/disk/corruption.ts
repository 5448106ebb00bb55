import { FatalError } from "../../common/errors.ts";
import type { FrameFault } from "../../common/frame.ts";

/** The location of a corruption, as exactly as it is known. */
interface Place {
  readonly file: string;
  readonly byte: number;
  readonly index?: number | undefined;
  readonly term?: number | undefined;
}

export const FAULT_WORDS: Readonly<Record<FrameFault, string>> = {
  cut: "the frame is cut off",
  header: "the frame's header does not match its checksum",
  payload: "the payload does not match its checksum",
  chain: "the frame does not continue the chain of the entry before it",
  version: "the frame has a version that this program does not know",
};

const START_EMPTY =
  "keep this data directory, start the node with an empty one, and the others bring it up to date";

/** Creates the error for a corruption. The message names the place and the next step. */
export function corruptionAt(place: Place, what: string, next: string = START_EMPTY): FatalError {
  return new FatalError("corruption", `${placeText(place)}: ${what}; next: ${next}`);
}

/** Creates the error for a required file that is missing. */
export function absent(file: string, why: string): FatalError {
  return new FatalError("corruption", `${file}: absent, although ${why}; next: ${START_EMPTY}`);
}

/** Creates the error for data in an unknown format version. */
export function unknownVersion(place: Place, what: string): FatalError {
  return new FatalError(
    "config",
    `${placeText(place)}: ${what} of a version that this program does not know; ` +
      "next: start the version that wrote it; nothing was changed",
  );
}

function placeText({ file, byte, index, term }: Place): string {
  if (index === undefined) return `${file}: byte ${byte}`;
  const entry = term === undefined ? `entry ${index}` : `entry ${index}, term ${term}`;
  return `${file}: byte ${byte} (${entry})`;
}
