import { isLogId, type LogId } from "../../common/log-id.ts";
import { isCount, isPlainObject } from "../../common/json-fields.ts";
import { LOG_LIST_FILE } from "./layout.ts";
import type { RecordFormat } from "./paired-record.ts";

const STATES = ["creating", "ready", "deleting"] as const;

/**
 * - `creating`: its directory may be absent or incomplete. Its replica has sent nothing.
 * - `ready`: its directory must exist.
 * - `deleting`: what is left of its directory is to be removed.
 */
export type ListedState = (typeof STATES)[number];

/** The named logs of one disk. It tells a log that is new here from one that was lost. */
export interface LogList {
  /** The highest sequence that was ever listed. A log up to it that is not listed was deleted. */
  readonly created: number;
  readonly logs: ReadonlyMap<LogId, ListedState>;
}

export const EMPTY_LOG_LIST: LogList = { created: 0, logs: new Map() };

/** The body: `{created, logs: [{id, state}]}`. */
export const LOG_LIST_FORMAT: RecordFormat<LogList> = {
  name: LOG_LIST_FILE,
  magic: "BALSA-LL",
  version: 1,
  // Room for twice the logs that a cluster may have.
  fileBytes: 16_384,
  encode: ({ created, logs }) => ({
    created,
    logs: [...logs].map(([id, state]) => ({ id, state })),
  }),
  decode({ created, logs }) {
    if (!isCount(created) || !Array.isArray(logs)) return undefined;
    const listed = new Map<LogId, ListedState>();
    for (const log of logs as readonly unknown[]) {
      if (!isPlainObject(log)) return undefined;
      const state = STATES.find((known) => known === log["state"]);
      if (state === undefined || !isLogId(log["id"])) return undefined;
      listed.set(log["id"], state);
    }
    return { created, logs: listed };
  },
};

/** The list of a disk on which the directories of these logs are complete. */
export function readyList(created: number, logs: readonly { readonly id: LogId }[]): LogList {
  return { created, logs: new Map(logs.map(({ id }) => [id, "ready"])) };
}
