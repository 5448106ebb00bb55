import { isLogId, type LogId } from "../../common/log-id.ts";
import { isCount, isPlainObject, type JsonFields } from "../../common/json-fields.ts";
import { MAX_EARLY_LOGS } from "../../common/limits.ts";
import { LOG_LIST_FILE } from "./layout.ts";
import type { RecordFormat } from "./paired-record.ts";

const STATES = ["creating", "ready", "deleting"] as const;

/**
 * The state of a named log on this disk.
 * - `creating`: The directory may be missing or incomplete. The replica has sent nothing yet.
 * - `ready`: The directory must exist.
 * - `deleting`: The rest of the directory must be removed.
 */
export type ListedState = (typeof STATES)[number];

/**
 * The list of the named logs on one disk. It lets the node distinguish a log that is new to this
 * disk from a log that the disk has lost.
 */
export interface LogList {
  /**
   * The highest sequence number of any log that was ever listed. A log with this or a lower number
   * that is not in the list has been deleted.
   */
  readonly created: number;
  readonly logs: ReadonlyMap<LogId, ListedState>;
  /**
   * True once any closed log has had its entries copied from the node's shared journal into the
   * log's own directory.
   */
  readonly savesGroups?: true;
  /** The logs whose creation the cluster has lost. This disk may have their last copy. */
  readonly displaced?: readonly LogId[];
}

export const EMPTY_LOG_LIST: LogList = { created: 0, logs: new Map() };

/**
 * A list with more logs than this is stored in the denser format 3, to fit into its file. Only a
 * cluster of version 9 or later can have so many logs.
 */
const MAX_SHORT_LIST = 2 * MAX_EARLY_LOGS;

/**
 * The format of the list. The body is `{created, logs: [{id, state}], savesGroups?, displaced?}`.
 * In version 3, `logs` is `{creating: [id], ready: [id], deleting: [id]}`.
 */
export const LOG_LIST_FORMAT: RecordFormat<LogList> = {
  name: LOG_LIST_FILE,
  magic: "BALSA-LL",
  version: 3,
  versionOf({ logs, savesGroups }) {
    if (logs.size > MAX_SHORT_LIST) return 3;
    // `savesGroups` means that entries were copied from the journal into a closed log's directory.
    // Older releases would ignore those copies and lose the entries. So such a list gets version 2,
    // which older releases refuse to read.
    return savesGroups === true ? 2 : 1;
  },
  // This size leaves room for twice as many logs as a cluster may have.
  fileBytes: 16_384,
  encode: ({ created, displaced, logs, savesGroups }) => ({
    created,
    displaced,
    savesGroups,
    logs:
      logs.size > MAX_SHORT_LIST ? byState(logs) : [...logs].map(([id, state]) => ({ id, state })),
  }),
  decode({ created, displaced, logs: stored, savesGroups }) {
    const logs = isPlainObject(stored) ? expandStates(stored) : stored;
    if (!isCount(created) || !Array.isArray(logs)) return undefined;

    const listed = new Map<LogId, ListedState>();
    for (const log of logs as readonly unknown[]) {
      if (!isPlainObject(log)) return undefined;
      const state = STATES.find((known) => known === log["state"]);
      if (state === undefined || !isLogId(log["id"])) return undefined;
      listed.set(log["id"], state);
    }

    return {
      created,
      logs: listed,
      ...(savesGroups === true && { savesGroups }),
      ...(Array.isArray(displaced) && { displaced: displaced.filter(isLogId) }),
    };
  },
};

function byState(logs: LogList["logs"]): JsonFields {
  const ids = [...logs.keys()];
  return Object.fromEntries(STATES.map((one) => [one, ids.filter((id) => logs.get(id) === one)]));
}

/**
 * Turns the stored lists of ids, one for each state, into `{id, state}` elements. A missing list
 * becomes the element `undefined`, so that the caller rejects the data as invalid.
 */
function expandStates(stored: JsonFields): readonly unknown[] {
  return STATES.flatMap((state): readonly unknown[] => {
    const ids = stored[state];
    return Array.isArray(ids) ? ids.map((id: unknown) => ({ id, state })) : [undefined];
  });
}

/** Returns a list in which all `logs` are in the state `ready`. */
export function readyList(created: number, logs: readonly { readonly id: LogId }[]): LogList {
  return { created, logs: new Map(logs.map(({ id }) => [id, "ready"])) };
}
