import { FatalError, LogError } from "../../common/errors.ts";
import type { FrameFault } from "../../common/frame.ts";
import { codeOf, IoError } from "./file-system.ts";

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

const RESCUE =
  "see what `balsa rescue DIR --dry-run` would keep, or restore a backup and lose later records";
/**
 * The advice for corruption that cannot be repaired in place. It recommends an empty data directory
 * only if the other nodes have a leader, which can refill the node. In a cluster of one, an emptied
 * node would start a new cluster. In a cluster of two, it could never vote again, because
 * readmitting it needs a majority.
 */
export const START_EMPTY: string =
  "keep this data directory; if other nodes have a leader, start the node with an empty one, " +
  `which votes only after \`balsa members replace NODE\`; if not, ${RESCUE}`;
/** The advice for corruption that cannot be repaired, if the cluster has only one node. */
export const RESCUE_ALONE: string = `keep this data directory, and ${RESCUE}`;

/**
 * Corruption that a log cannot repair. The message includes advice for the operator of a node that
 * halts because of it.
 */
export class CorruptionError extends FatalError {
  /** Where the corruption is and what is wrong, without the advice for the operator. */
  readonly fact: string;
  readonly #adviceAlone: string;

  constructor(
    fact: string,
    advice: string = `next: ${START_EMPTY}`,
    adviceAlone: string = advice.replace(START_EMPTY, RESCUE_ALONE),
  ) {
    super("corruption", `${fact}; ${advice}`);
    this.fact = fact;
    this.#adviceAlone = adviceAlone;
  }

  /** Returns this error with advice that suits a cluster of one node. */
  withoutPeers(): CorruptionError {
    return new CorruptionError(this.fact, this.#adviceAlone);
  }
}

const READING_ACTIONS: readonly string[] = ["open", "read", "list", "look at"];
/**
 * The error codes that point to a problem with one file. Other codes, such as running out of file
 * descriptors, concern the whole process.
 */
const FILE_ERROR_CODES: readonly unknown[] = ["EIO", "ENOENT", "EISDIR", "ENOTDIR"];

/**
 * If the error means that a file is corrupt, missing or unreadable, returns a text that says where
 * and what is wrong. Returns undefined for any other error, such as a failed write.
 */
export function corruptionIn(thrown: unknown): string | undefined {
  if (thrown instanceof CorruptionError) return thrown.fact;
  if (thrown instanceof IoError) {
    const isOfFile = FILE_ERROR_CODES.includes(codeOf(thrown.cause));
    return isOfFile && READING_ACTIONS.includes(thrown.action) ? thrown.fact : undefined;
  }
  if (thrown instanceof FatalError) {
    return thrown.kind === "corruption" ? thrown.message : undefined;
  }
  return thrown instanceof LogError && thrown.code === "CORRUPT" ? thrown.message : undefined;
}

/** Creates the error for a corruption. The message names the place and the next step. */
export function corruptionAt(place: Place, what: string, next?: string): FatalError {
  return new CorruptionError(`${placeText(place)}: ${what}`, next && `next: ${next}`);
}

/** Creates the error for a required file that is missing. */
export function absent(file: string, why: string): FatalError {
  return new CorruptionError(`${file}: absent, although ${why}`);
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
