import type { LogIndex, Offset } from "../../common/brand.ts";
import type { RemoteSegment } from "../../common/remote-segment.ts";
import { FileCorruption } from "../compaction/types.ts";
import type { SegmentStart } from "../log/index-entry.ts";
import type { Footer } from "../log/sealed-segment.ts";
import { RemoteLog } from "../remote/remote-log.ts";
import { verifyObject } from "../remote/remote-object.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { missingRecords, unusableObject, type VerifyFinding } from "./finding.ts";
import { continues } from "./segment-rules.ts";
import { startAfter } from "./segment-scan.ts";

/** What a data directory says about remote storage. */
export interface RemoteReferences {
  /** The remote segments, oldest first. Each continues the one before it. */
  readonly segments: readonly RemoteSegment[];
  /** Records below this offset are deleted. */
  readonly logStartOffset: Offset;
  /** Nodes may have deleted their local copies of the entries up to this index. */
  readonly snapshotIndex: LogIndex;
  /** The start of the directory's own segments. Undefined if it has none. */
  readonly local: SegmentStart | undefined;
}

/** Returns the remote segments that the directory does not have. */
export function onlyRemote({ segments, local }: RemoteReferences): readonly RemoteSegment[] {
  return segments.filter((one) => !isHere(one, local));
}

function isHere({ firstIndex }: RemoteSegment, local: SegmentStart | undefined): boolean {
  return local !== undefined && firstIndex >= local.firstIndex;
}

/**
 * Reports records that are missing between the remote segments and the local ones. A lagging node
 * does not know yet which segments are remote, which does not count as a gap.
 */
export function findGap(directory: string, found: RemoteReferences): readonly VerifyFinding[] {
  const { local, logStartOffset, segments, snapshotIndex } = found;
  if (local === undefined || segments.length === 0 || local.firstIndex > snapshotIndex + 1) {
    return [];
  }
  const end = Math.max(logStartOffset, onlyRemote(found).at(-1)?.nextOffset ?? 0);
  if (local.baseOffset <= end) return [];
  const range = `offsets ${end} to ${local.baseOffset - 1}`;
  return [missingRecords(directory, `${range} are neither here nor in the remote storage`)];
}

/** The footer of an intact object, or what is wrong with the object. */
type ObjectReport =
  | { readonly kind: "intact"; readonly footer: Footer }
  | { readonly kind: "absent" | "damaged"; readonly byte?: number; readonly what: string };

/** Reads the objects that data directories name, each only once. */
export class RemoteScan {
  readonly #store: RemoteStore;
  readonly #read = new Map<string, ObjectReport>();

  constructor(store: RemoteStore) {
    this.#store = store;
  }

  /**
   * Checks every byte of the objects. Each object must continue the previous one, and the local
   * segments must continue the objects.
   * @throws LogError if the store does not answer
   */
  async *run({ segments, local }: RemoteReferences): AsyncIterable<VerifyFinding> {
    let previous: Footer | undefined;
    for (const segment of segments) {
      const { firstIndex: index, object } = segment;
      const report = this.#read.get(object) ?? (await this.#readObject(segment));
      this.#read.set(object, report);

      const place = { file: `${this.#store.place}/${object}`, index };
      const unusable = (what: string) =>
        unusableObject("damaged", { ...place, byte: 0, what }, isHere(segment, local));
      if (report.kind !== "intact") {
        const { kind, byte, what } = report;
        yield unusableObject(kind, { ...place, byte, what }, isHere(segment, local));
        previous = undefined;
        continue;
      }

      if (previous !== undefined && !continues(report.footer, startAfter(previous))) {
        yield unusable("it does not continue the object before it");
      }

      previous = report.footer;
      const next = startAfter(previous);
      if (local?.firstIndex === next.firstIndex && !continues(local, next)) {
        yield unusable("the segments of this directory do not continue it");
      }
    }
  }

  async #readObject(segment: RemoteSegment): Promise<ObjectReport> {
    const { object } = segment;
    if ((await this.#store.get(object, 0, 1)) === undefined) {
      return { kind: "absent", what: "absent; the log names this object" };
    }

    const remote = new RemoteLog(() => [segment], this.#store);
    try {
      const footer = await verifyObject(this.#store, remote.fileOf(segment), segment);
      return { kind: "intact", footer };
    } catch (thrown) {
      if (!(thrown instanceof FileCorruption)) throw thrown;
      return { kind: "damaged", byte: thrown.position, what: thrown.what };
    }
  }
}
