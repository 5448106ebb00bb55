import { assert } from "../../common/assert.ts";
import { MAX_JOURNALED_GROUP_BYTES } from "../../common/limits.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { HardStateStore } from "../disk/hard-state.ts";
import { groupBytes } from "./format.ts";
import type { JournalUser } from "./slot-pins.ts";
import type { NewGroup } from "./journal-writer.ts";
import type { NodeJournal } from "./node-journal.ts";

/**
 * The node's journal as one log sees it. While the log may have entries there, its hard state names
 * the journal. So a log's directory says by itself whether it is complete.
 */
export class LogJournal implements JournalUser {
  readonly logId: LogId;
  /** The log's writer sets this. */
  moveDue: () => void = () => undefined;
  readonly #node: NodeJournal;
  readonly #hardState: HardStateStore;
  #hasJoined = false;

  constructor(node: NodeJournal, logId: LogId, hardState: HardStateStore) {
    this.logId = logId;
    this.#node = node;
    this.#hardState = hardState;
  }

  /** Whether there is a journal, and a group with this many bytes of frames is small enough. */
  takes(frameBytes: number): boolean {
    const { writer } = this.#node;
    if (writer === undefined) {
      this.#node.missed();
      return false;
    }

    if (groupBytes(this.logId, frameBytes) > writer.ring.maxRecordBytes) return false;
    return frameBytes <= MAX_JOURNALED_GROUP_BYTES || !writer.isUsedByOthers(this);
  }

  /** Resolves with true when the group is durable, or with false if it must go to its segment. */
  write(group: NewGroup): Promise<boolean> {
    const { writer } = this.#node;
    assert(writer !== undefined, "a group goes only to a journal that takes it");
    if (this.#hasJoined) return writer.write(this, group);
    return this.#join(writer.ring.id).then(() => writer.write(this, group));
  }

  /**
   * Records that the log begins to move all groups that it has written.
   * @returns the function that frees their slots, or undefined if there are none.
   */
  beginMove(): (() => void) | undefined {
    return this.#node.writer?.pins.beginMove(this);
  }

  /**
   * Schedules the entries first..last to be erased from the journal, because the log has removed
   * them.
   */
  erase(first: number, last: number): void {
    this.#node.erase(this.logId, first, last);
  }

  /** Records that the segments hold all entries. The log must not write afterwards. */
  async leave(): Promise<void> {
    if (!this.#hasJoined) return;
    // The hard state of the default log names the journal for as long as any log needs it.
    if (this.logId !== DEFAULT_LOG.id) await this.#hardState.update({ journalId: undefined });
    this.#node.leave(this.logId);
  }

  async #join(journalId: number): Promise<void> {
    this.#hasJoined = true;
    this.#node.join(this.logId);
    if (this.#hardState.current.journalId !== journalId) {
      await this.#hardState.update({ journalId });
    }
  }
}
