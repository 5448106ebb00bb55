import type { NodePicture, NodeRecord, SceneRecord, SegmentPicture } from "./scene.ts";

/** New values for the picture of a node. `undefined` removes a value. */
export type PictureChanges = {
  readonly [Key in keyof NodePicture]?: NodePicture[Key] | undefined;
};

/** Converts a segment of a node's status to the form that the page shows. */
export function segmentPictureOf(
  segment: Omit<SegmentPicture, "state"> & { readonly state: string },
  reason: string | undefined,
): SegmentPicture {
  const { file, firstIndex, lastIndex, baseOffset, nextOffset, bytes, storedBytes } = segment;
  // A node's status reports a compacted segment as sealed.
  const state = (
    file.endsWith(".compacted") ? "compacted" : segment.state
  ) as SegmentPicture["state"];
  return { file, state, firstIndex, lastIndex, baseOffset, nextOffset, bytes, storedBytes, reason };
}

/** Keeps the latest picture of each node, and emits a record with what changed in a new picture. */
export class NodePictures {
  readonly #emit: (record: SceneRecord) => void;
  readonly #pictures = new Map<string, Partial<NodePicture>>();

  constructor(emit: (record: SceneRecord) => void) {
    this.#emit = emit;
  }

  pictureOf(node: string): Partial<NodePicture> {
    return this.#pictures.get(node) ?? {};
  }

  change(node: string, timeMs: number, now: PictureChanges): void {
    const before = this.pictureOf(node);
    const changed = Object.entries(now).filter(([key, value]) =>
      differ(before[key as keyof NodePicture], value),
    );
    if (changed.length === 0) return;
    this.#pictures.set(node, { ...before, ...now } as Partial<NodePicture>);
    const change = Object.fromEntries(changed.map(([key, value]) => [key, value ?? null]));
    const segmentsKept = "segments" in change ? countSame(before.segments, now.segments) : 0;
    if (segmentsKept === 0) return this.#emit({ kind: "node", timeMs, node, change });
    const segments = now.segments?.slice(segmentsKept) ?? null;
    this.#emit({ kind: "node", timeMs, node, change: { ...change, segments }, segmentsKept });
  }
}

/** Counts the unchanged segments. A log may have a thousand, of which only the last one changes. */
function countSame(before: Segments = [], now: Segments = []): number {
  const first = now.findIndex((segment, at) => differ(before[at], segment));
  return first === -1 ? now.length : first;
}

type Segments = NodePicture["segments"] | undefined;

/** Merges the changes of a record into the earlier changes. `null` marks a removed value. */
export function changedBy(
  before: NodeRecord["change"],
  { change, segmentsKept = 0 }: NodeRecord,
): NodeRecord["change"] {
  if (!change.segments || segmentsKept === 0) return { ...before, ...change };
  const kept = (before.segments ?? []).slice(0, segmentsKept);
  return { ...before, ...change, segments: [...kept, ...change.segments] };
}

function differ(before: unknown, now: unknown): boolean {
  if (before === now) return false;
  return typeof now !== "object" || JSON.stringify(before) !== JSON.stringify(now);
}
