import { LogError } from "../../common/errors.ts";
import { logSuffix, nameInCommand } from "../../common/log-hints.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import type { GroupOpened, TailResponse } from "../../wire/messages/log-messages.ts";
import type { ClientContext } from "../connection/calls.ts";

/**
 * Ends the loop of a group if compaction has dropped a tombstone that the group has not reached.
 * Tombstones wait for groups, so this happens mainly when `max.compaction.lag.ms` forces one out.
 */
export class MissedDeletions {
  readonly #context: ClientContext;
  readonly #group: string;
  /**
   * The group needs no tombstone below this offset, because those were gone when it began. After a
   * seek by this member, the next message says how far they are gone.
   */
  #goneTo: number | "sought" | undefined;

  constructor(context: ClientContext, group: string) {
    this.#context = context;
    this.#group = group;
  }

  opened({ tombstonesGoneTo }: GroupOpened): void {
    this.#goneTo = tombstonesGoneTo;
  }

  sought(): void {
    if (this.#goneTo !== undefined) this.#goneTo = "sought";
  }

  /** Checks a message that advances the group from `position`. */
  check({ deletionsDroppedTo: droppedTo = 0 }: TailResponse, position: number): void {
    if (this.#goneTo === "sought") this.#goneTo = droppedTo;
    if (this.#goneTo === undefined || droppedTo <= Math.max(position, this.#goneTo)) return;

    const message =
      `the group ${nameInCommand(this.#group)} at offset ${position} may miss a deletion: ` +
      `compaction has dropped those before offset ${droppedTo}`;
    throw new LogError("OFFSET_TRIMMED", message, {
      hint:
        "drop what the group has stored about the keys, and read them again with " +
        `${this.#seek("start")}; ${this.#seek(String(position))} goes on without these deletions`,
    });
  }

  #seek(to: string): string {
    // The default log is named too, or the tail would add the name of the group's source.
    const log = logSuffix(this.#context.binding.nameInHints ?? DEFAULT_LOG_NAME);
    return `\`balsa group seek ${nameInCommand(this.#group)} --to ${to}${log}\``;
  }
}
