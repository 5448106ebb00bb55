// This file derives the nodes' snapshots and their transfers from a scene, the recorded history of
// a cluster. It also works with scenes that older releases have recorded.
import type { EventRecord, SegmentPicture } from "../common/scene/scene.ts";
import type { NodeView, SceneHistory } from "./history.ts";

/** One attempt to send a snapshot to a node. */
export interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly lastIndex: number;
  readonly bytes: number;
  readonly sentMs: number;
  /** The time at which the transfer ends, or Infinity while no end has been recorded. */
  endMs: number;
  arrives: boolean;
}

/**
 * Returns the index of the last entry that a node has only in its snapshot, or 0 if its log still
 * has all entries.
 */
export function replacedIndexOf({ firstIndex = 1 }: NodeView): number {
  return Math.max(0, firstIndex - 1);
}

/**
 * Whether the node has deleted a segment because its snapshot covers the entries. Compacted and
 * remote segments never count, because they are kept although a snapshot covers them.
 */
export function isReplaced({ state, firstIndex }: SegmentPicture, view: NodeView): boolean {
  return state !== "compacted" && state !== "remote" && firstIndex <= replacedIndexOf(view);
}

/** Describes the snapshots of a node. The text is empty if it has none. */
export function snapshotText(node: string, view: NodeView): string {
  const { snapshotIndex = 0 } = view;
  const index = replacedIndexOf(view);
  const sentences: string[] = [];
  if (index > 0) sentences.push(`On ${node}, a snapshot replaces entries 1 to ${index}.`);
  if (snapshotIndex > index) {
    sentences.push(
      `The newest snapshot covers entries 1 to ${snapshotIndex}, ` +
        `but the log still keeps ${index + 1} to ${snapshotIndex}.`,
    );
  }
  return sentences.join(" ");
}

export function transferText({ from, to, lastIndex }: Transfer): string {
  return `${from} sends ${to} the snapshot that replaces entries 1 to ${lastIndex}.`;
}

/**
 * Returns the snapshot transfers in progress at `nowMs`. A successful transfer is shown for at
 * least `shortestMs`.
 */
export function transfersAt(
  history: SceneHistory,
  nowMs: number,
  shortestMs = 0,
): readonly Transfer[] {
  return transfersOf(history).filter(({ from, to, sentMs, endMs, arrives }) => {
    if (nowMs < sentMs) return false;
    if (arrives) return nowMs < Math.max(endMs, sentMs + shortestMs);

    // Also check whether the sender or the receiver has gone, because a killed process cannot
    // report the end of its transfer.
    const hasEnded = (node: string): boolean =>
      history.at(node, nowMs)?.process === "unreachable" ||
      history
        .rolesOf(node)
        .some(({ timeMs, process }) => timeMs > sentMs && timeMs <= nowMs && GONE.has(process));
    return nowMs < endMs && !hasEnded(from) && !hasEnded(to);
  });
}

const GONE: ReadonlySet<NodeView["process"]> = new Set(["down", "halted", "starting"] as const);

/** Caches the transfers until the history changes, because the page needs them for every frame. */
const CACHE = new WeakMap<SceneHistory, { version: number; transfers: readonly Transfer[] }>();

function transfersOf(history: SceneHistory): readonly Transfer[] {
  const { version, events } = history;
  const cached = CACHE.get(history);
  if (cached?.version === version) return cached.transfers;
  const transfers = transfersIn(events);
  CACHE.set(history, { version, transfers });
  return transfers;
}

const ARRIVALS: readonly string[] = ["snapshot.installed", "snapshot.sent"];
const ENDS: readonly string[] = [...ARRIVALS, "snapshot.refused", "snapshot.sending"];

function transfersIn(events: readonly EventRecord[]): readonly Transfer[] {
  const transfers: Transfer[] = [];
  for (const { event, node = "", timeMs, facts } of events) {
    if (!ENDS.includes(event)) continue;

    // The sender's events name the receiver in `to`. An event without `to` is from the receiver
    // itself.
    const to = String(facts["to"] ?? node);
    const open = transfers.findLast((transfer) => transfer.to === to);
    const isNew = event === "snapshot.sending";
    if (open?.endMs === Infinity && (isNew || node === to || node === open.from)) {
      open.endMs = timeMs;
      open.arrives = ARRIVALS.includes(event);
    }

    // The sender finishes before the receiver has installed the snapshot. The transfer is extended,
    // so that the page shows it until the installation.
    if (event === "snapshot.installed" && open?.arrives && open.lastIndex === facts["lastIndex"]) {
      open.endMs = timeMs;
    }

    if (!isNew) continue;
    const [lastIndex, bytes] = [Number(facts["lastIndex"]), Number(facts["totalBytes"])];
    transfers.push({
      from: node,
      to,
      lastIndex,
      bytes,
      sentMs: timeMs,
      endMs: Infinity,
      arrives: false,
    });
  }
  return transfers;
}
