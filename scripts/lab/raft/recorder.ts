import { listed } from "#dist/common/event-text.js";
import type { SceneRecord } from "#dist/common/scene.js";
import { NodePictures } from "#dist/common/scene-changes.js";
import type { TraceFacts } from "#dist/common/trace.js";
import type { VirtualTime } from "#dist/sim/virtual-time.js";
import { addPrinted } from "../student-code.ts";
import type { Packet } from "./network.ts";
import { commandText, firstRemoved, lastIndexOf, type NodeState } from "./node-state.ts";
import type { Message } from "./starter.ts";

/** Turns a run of a student's nodes into a scene for the page. */
export class Recorder {
  readonly records: SceneRecord[] = [];
  readonly #time: VirtualTime;
  readonly #pictures = new NodePictures((record) => this.records.push(record));
  #cut = "";
  /** The lines that the student's code has printed during the current call. */
  #printed: string[] = [];

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  /**
   * Adds a line to the page's list of events. `text` is shown after the name of the node, if any.
   */
  tell(node: string | undefined, text: string): void {
    this.#event(node, "lab.step", { text });
  }

  fault(node: string | undefined, text: string): void {
    this.#event(node, "lab.fault", { text });
  }

  print(node: string, values: unknown[]): void {
    const text = addPrinted(this.#printed, values);
    if (text !== undefined) this.#event(node, "lab.printed", { text });
  }

  voted(node: string, term: number, candidate: string): void {
    this.tell(node, `votes for ${candidate} in term ${term}`);
  }

  crashed(node: string, when: string): void {
    this.fault(node, `crashes${when}`);
    this.#pictures.change(node, this.#time.nowMs, { process: "down" });
  }

  partitioned(side: readonly string[], rest: readonly string[]): void {
    const cut = side.flatMap((a) => rest.flatMap((b) => [`${a}>${b}`, `${b}>${a}`])).sort();
    if (cut.join() === this.#cut) return;
    this.#cut = cut.join();
    this.records.push({ kind: "links", timeMs: this.#time.nowMs, cut });
    if (cut.length === 0) this.tell(undefined, "All links work again");
    else this.fault(undefined, `A partition separates ${listed(side)} from ${listed(rest)}`);
  }

  changed(node: string, before: NodeState, now: NodeState): void {
    const { role, term, log, commitIndex, snapshotIndex } = now;
    this.#printed = [];
    if (this.#pictures.of(node).process === "up") this.#tellChanges(node, before, now);
    const firstIndex = snapshotIndex + 1;
    this.#pictures.change(node, this.#time.nowMs, {
      process: "up",
      role,
      term,
      firstIndex,
      lastIndex: lastIndexOf(now),
      durableIndex: lastIndexOf(now),
      commitIndex,
      snapshotIndex,
      terms: log.flatMap((entry, at) =>
        entry.term === log[at - 1]?.term ? [] : [[firstIndex + at, entry.term] as const],
      ),
      commands: log.map(({ command }) => commandText(command)),
    });
  }

  applied(node: string, appliedIndex: number): void {
    this.#pictures.change(node, this.#time.nowMs, { appliedIndex });
  }

  saved(node: string, saved: string): void {
    this.#pictures.change(node, this.#time.nowMs, { saved });
  }

  arrived(
    { from, to, json, sentMs }: Packet,
    lost: string | undefined,
    timeMs: number = this.#time.nowMs,
  ): void {
    const message = JSON.parse(json) as Message;
    const { type, term, ...rest } = message;
    const fields = Object.entries(rest).map(([name, value]) => [
      name,
      typeof value === "object" ? JSON.stringify(value) : value,
    ]);
    this.records.push({
      kind: "message",
      timeMs,
      sentMs,
      from,
      to,
      type,
      term,
      lost,
      fields: Object.fromEntries(fields) as TraceFacts,
      entries: rangeOf(message),
    });
  }

  #tellChanges(node: string, before: NodeState, now: NodeState): void {
    const { role, term, commitIndex, snapshotIndex } = now;
    if (role !== before.role || term !== before.term) {
      if (role === "leader") this.#event(node, "election.won", {}, term);
      else if (role === "candidate" || role !== before.role)
        this.tell(node, `is a ${role} in term ${term}`);
    }
    const removed = firstRemoved(before, now);
    if (removed !== undefined) this.fault(node, `deletes ${span(removed, lastIndexOf(before))}`);
    if (snapshotIndex !== before.snapshotIndex)
      this.tell(node, `has a snapshot in place of ${span(1, snapshotIndex)}`);
    const added = Math.max(removed ?? lastIndexOf(before) + 1, snapshotIndex + 1);
    if (added <= lastIndexOf(now)) this.tell(node, `appends ${span(added, lastIndexOf(now))}`);
    if (commitIndex > before.commitIndex)
      this.tell(node, `commits ${span(before.commitIndex + 1, commitIndex)}`);
  }

  #event(node: string | undefined, event: string, facts: TraceFacts, term?: number): void {
    this.records.push({ kind: "event", timeMs: this.#time.nowMs, node, term, event, facts });
  }
}

function span(first: number, last: number): string {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}

function rangeOf(message: Message): readonly [number, number] | undefined {
  if (message.type !== "AppendEntries" || !message.entries?.length) return undefined;
  return [message.prevLogIndex + 1, message.prevLogIndex + message.entries.length];
}
