import type { LogIndex, NodeId, Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { keyHistoryWarning, withLogFlag } from "../../common/log-hints.ts";
import type { LogRef } from "../../common/log-id.ts";
import { joinNames } from "../../common/text/event-text.ts";
import type { Raft } from "../../raft/index.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import type { CompactedLog } from "../../storage/compaction/index.ts";
import { LOG_DIRECTORY, SNAPSHOT_DIRECTORY } from "../../storage/disk/layout.ts";
import type { LogDirectory } from "../../storage/log-directory.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { RemoteLog } from "../../storage/remote/remote-log.ts";
import type { CorruptEntry, RecordLocation } from "../../storage/types.ts";
import type { ClusterMembers } from "../members/cluster-members.ts";
import type { DiskMarks } from "../peers/disk-marks.ts";
import type { CorruptionStatus } from "../replica-api.ts";

/** The result of a search for a corrupt entry that found no intact copy. */
export interface FailedSearch {
  /** The nodes that did not answer, and the remote store if it did not. They may have the entry. */
  readonly unanswered: readonly string[];
  /** The other nodes that do not have the entry. */
  readonly deniedBy: readonly NodeId[];
  readonly records: Pick<RecordLocation, "baseOffset" | "recordCount">;
}

interface Parts {
  readonly core: Pick<Raft, "mayDiscard" | "neededToCampaign">;
  readonly marks: Pick<DiskMarks, "isAlone">;
  readonly logRef: LogRef;
  readonly policy: { readonly pathPrefix: string };
  readonly members: ClusterMembers;
  readonly directory: LogDirectory;
  readonly log: WriteAheadLog;
  readonly compacted: CompactedLog;
  readonly remote: RemoteLog;
  readonly state: LogState;
  /**
   * The corrupt entries that may hold a configuration. The node does not campaign while it has one.
   */
  readonly unread: readonly LogIndex[];
}

/**
 * Tracks corruption for which no other node has supplied an intact copy, and decides what follows
 * from it (docs/internals/repair.md#when-no-node-has-the-entry). Nothing here is final, because the
 * node keeps asking.
 */
export class UnrepairedCorruption {
  readonly #parts: Parts;
  readonly #searches = new WeakMap<CorruptEntry, FailedSearch>();
  /** The entries of which the last search found no copy at all, with the nodes that it asked. */
  readonly unobtainable = new WeakMap<CorruptEntry, readonly NodeId[]>();
  /** True if every other node has answered that it cannot supply the corrupt compacted files. */
  areFilesLost = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /**
   * Records the latest search for the entry. `search` is undefined if a copy or a snapshot is on
   * its way.
   */
  searched(entry: CorruptEntry, search: FailedSearch | undefined): void {
    if (search === undefined) this.#searches.delete(entry);
    else this.#searches.set(entry, search);
  }

  /** The lowest corrupt entry that consensus has to wait for. */
  get firstFaulty(): CorruptEntry | undefined {
    return this.#parts.log.corrupt.find((entry) => !this.#isSetAside(entry));
  }

  /**
   * Whether this node cannot campaign, and no repair will change that. The repair of one entry may
   * name a member that has the others, so all of them count, and every member must have been asked.
   */
  get barsCampaign(): boolean {
    const { core, log, members } = this.#parts;
    const isUnobtainable = (entry: CorruptEntry): boolean => {
      const asked = this.unobtainable.get(entry);
      return asked !== undefined && members.peers.every((peer) => asked.includes(peer));
    };
    const unobtainable = new Set(log.corrupt.filter(isUnobtainable).map(({ index }) => index));
    const needed = core.neededToCampaign;
    return needed.length > 0 && needed.every((index) => unobtainable.has(index));
  }

  /** Whether this node can neither commit nor acknowledge, and no repair is under way. */
  get stopsLog(): boolean {
    return this.#stopping !== undefined;
  }

  /**
   * The error that says why the log has stopped on this node. Its code is CORRUPT if waiting does
   * not help, and otherwise UNAVAILABLE.
   */
  get stopError(): LogError | undefined {
    const entry = this.#stopping;
    return entry && errorOf(this.#statusOf(entry));
  }

  /**
   * Returns the most serious corruption. Undefined if there is none, or its repair is under way.
   */
  status(): CorruptionStatus | undefined {
    const entry = this.#stopping ?? this.#parts.log.corrupt.find((one) => this.#searches.has(one));
    return entry === undefined ? this.#statusOfFiles() : this.#statusOf(entry);
  }

  /** Returns the error for a read that begins at the corrupt entry `index`. */
  async entryError(index: LogIndex, cause: LogError): Promise<LogError> {
    const { log, marks, remote } = this.#parts;
    const entry = log.corrupt.find((one) => one.index === index);
    let search = entry && this.#searches.get(entry);
    // If there is nobody to ask, even the first reader gets the final error and need not retry.
    if (entry && !search && marks.isAlone && !remote.holdsEntry(index)) {
      const records = await log.locateEntry(index);
      search = records && { unanswered: [], deniedBy: [], records };
    }

    if (entry && search) return errorOf(this.#describe(entry, search), cause);
    return new LogError("UNAVAILABLE", `entry ${index} is corrupt here and being repaired`, {
      hint: "try again, or read from another node",
      cause,
    });
  }

  /** Returns the error for a read of a corrupt compacted file. */
  fileError(cause: LogError): LogError {
    const message = `a compacted segment is corrupt here: ${cause.message}`;
    if (this.#areFilesLost) {
      return new LogError("CORRUPT", this.#withoutCopy(message), {
        hint: this.#fixOfFiles(),
        cause,
      });
    }
    return new LogError("UNAVAILABLE", message, {
      hint: "read from another node, or try again: it is being repaired from the other nodes",
      cause,
    });
  }

  get #stopping(): CorruptEntry | undefined {
    const entry = this.firstFaulty;
    return entry !== undefined && this.#searches.has(entry) ? entry : undefined;
  }

  get #areFilesLost(): boolean {
    return this.areFilesLost || this.#parts.marks.isAlone;
  }

  /** Whether the log continues without the entry. */
  #isSetAside(entry: CorruptEntry): boolean {
    return this.#searches.has(entry) && this.#isCovered(entry);
  }

  /**
   * Whether a checkpoint covers the entry. Then it is committed and no start applies it again, so
   * only readers and nodes that lack it need its bytes.
   */
  #isCovered({ index }: CorruptEntry): boolean {
    const { directory, state } = this.#parts;
    return directory.checkpoints
      .list()
      .some(
        (one) => one.corruption === undefined && one.index >= index && index <= state.appliedIndex,
      );
  }

  #statusOf(entry: CorruptEntry): CorruptionStatus {
    const search = this.#searches.get(entry) as FailedSearch;
    return this.#describe(entry, search);
  }

  #describe(entry: CorruptEntry, search: FailedSearch): CorruptionStatus {
    const { index, file, position } = entry;
    const { unanswered, records } = search;
    const path = `${this.#folder(LOG_DIRECTORY)}${file}`;
    const what = `entry ${index}${offsetsText(records)} is corrupt (${path}, byte ${position})`;
    const stopsLog = !this.#isCovered(entry);

    if (unanswered.length > 0) {
      return {
        what: `${what}, and there is no answer from ${joinNames(unanswered)}`,
        fix: `make ${joinNames(unanswered)} reachable: the entry may be intact there`,
        isLost: false,
        stopsLog,
      };
    }
    if (stopsLog && this.#mayBeCut(entry, search)) {
      return {
        what: `${what}, and no other node has it`,
        fix: "wait for a leader: it cuts off an entry that was never committed",
        isLost: false,
        stopsLog,
      };
    }

    const fix = stopsLog
      ? "the log cannot go on: restore a backup, or end it before the entry with " +
        "`balsa rescue DIR`; either way the later records are lost"
      : this.#fixOf(path, records.baseOffset + records.recordCount, this.#endOfSegment(entry));
    return { what: this.#withoutCopy(what), fix, isLost: true, stopsLog };
  }

  /** Whether the entry is not known to be committed, and no majority of the voters stored it. */
  #mayBeCut({ index }: CorruptEntry, { deniedBy }: FailedSearch): boolean {
    const { core, log, members, unread } = this.#parts;
    // Only a leader can cut off the entry. With two voters there will be none, because this node
    // may not campaign and the other node's log is too short.
    const mayCampaign = !log.corrupt.some((one) => unread.includes(one.index));
    if (!mayCampaign && members.voters.length === 2) return false;
    return core.mayDiscard(index, deniedBy);
  }

  #endOfSegment({ index }: CorruptEntry): Offset {
    const { log } = this.#parts;
    const segment = log.segments().find(({ lastIndex }) => lastIndex >= index);
    return segment?.nextOffset ?? log.tail.nextOffset;
  }

  #statusOfFiles(): CorruptionStatus | undefined {
    const [first] = this.#parts.compacted.corruption;
    if (first === undefined || !this.#areFilesLost) return undefined;
    const place = `${first.file}, byte ${first.position}`;
    const what = this.#withoutCopy(`the compacted log is corrupt (${place})`);
    return { what, fix: this.#fixOfFiles(), isLost: true, stopsLog: false };
  }

  #withoutCopy(what: string): string {
    return this.#parts.marks.isAlone ? what : `${what}, and no other node has it intact`;
  }

  #fixOfFiles(): string {
    const { nextOffset } = this.#parts.compacted.upTo;
    return this.#fixOf(`the file in ${this.#folder(SNAPSHOT_DIRECTORY)}`, nextOffset, nextOffset);
  }

  /**
   * Returns the advice for the operator. Its command names even the default log, because
   * `BALSA_LOG` could otherwise make it trim another log.
   */
  #fixOf(file: string, readFrom: number, trimBefore: Offset): string {
    const fix =
      `read from offset ${readFrom} on; or stop a node and replace ${file} by its copy in a ` +
      `backup; or delete all older records: \`balsa segments trim --before-offset ${trimBefore}\``;
    const { logRef, state } = this.#parts;
    return withLogFlag(fix, logRef.name) + keyHistoryWarning(state.settings);
  }

  /** Returns the path of one of this log's folders within the data directory. */
  #folder(name: string): string {
    return `${this.#parts.policy.pathPrefix}${name}/`;
  }
}

function offsetsText({ baseOffset, recordCount }: FailedSearch["records"]): string {
  if (recordCount === 0) return "";
  const last = baseOffset + recordCount - 1;
  return recordCount === 1 ? ` with offset ${last}` : ` with offsets ${baseOffset} to ${last}`;
}

function errorOf({ what, fix, isLost }: CorruptionStatus, cause?: LogError): LogError {
  return new LogError(isLost ? "CORRUPT" : "UNAVAILABLE", what, { hint: fix, cause });
}
