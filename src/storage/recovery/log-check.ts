import { mapFiles } from "../disk/file-groups.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { unlessDeleted } from "../disk/files.ts";
import { join } from "../disk/layout.ts";
import { INDEX_HEADER_BYTES, type SegmentStart } from "../log/index-entry.ts";
import { startBehind } from "../log/log-tail.ts";
import { isRepairName, segmentStem } from "../log/segment-files.ts";
import type { LogStart } from "../types.ts";
import {
  absentFile,
  absentIndexEntries,
  corruptFrames,
  corruptHead,
  discontinuity,
  droppedSegment,
  foreignFile,
  leftover,
  unfinishedRepair,
  type VerifyCounts,
  type VerifyFinding,
} from "./finding.ts";
import { checkSegment, type Neighbours, type SegmentReport } from "./segment-check.ts";
import { continues, isNamedAs, type LogManifest, positionOf } from "./segment-rules.ts";
import {
  isSealed,
  type SegmentSummary,
  startOf,
  summarizeLog,
  summarizeSegment,
} from "./segment-scan.ts";

/** What other files say about a log. Each field is omitted if no file gives it. */
interface LogFacts extends Partial<LogManifest> {
  /** The start of entry 1, which holds the cluster's chain seed. */
  readonly origin?: SegmentStart | undefined;
  /** The positions of the intact checkpoints. */
  readonly starts?: readonly LogStart[];
  /** Reads the hard state again, because a running node may have changed it. */
  readonly manifestNow?: () => Promise<LogManifest | undefined>;
}

/** Checks the segments in a directory, and that each continues the one before. */
export class LogCheck {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #counts: VerifyCounts;
  readonly #facts: LogFacts;

  constructor(
    fileSystem: FileSystem,
    directory: string,
    counts: VerifyCounts,
    facts: LogFacts = {},
  ) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#counts = counts;
    this.#facts = facts;
  }

  /** Checks the files with these names. */
  async *run(names: readonly string[]): AsyncIterable<VerifyFinding> {
    const { segments, foreign } = await summarizeLog(this.#fileSystem, this.#directory, names);
    for (const name of foreign) {
      const file = join(this.#directory, name);
      yield isRepairName(name) ? unfinishedRepair(file) : foreignFile(file);
    }

    yield* this.#checkEnds(segments);
    const { first, end } = this.#namedAmong(segments);
    for (const { logPath } of segments.slice(0, first)) yield droppedSegment(logPath);
    yield* this.#checkSegments(segments.slice(first, end));

    const { activeSegment, manifestNow } = this.#facts;
    for (const summary of segments.slice(end)) {
      const found = this.#checkLeftover(summary);
      // A running node may have named the segment in its hard state and filled it meanwhile.
      const now = await manifestNow?.();
      if (now?.activeSegment?.firstIndex === activeSegment?.firstIndex) yield* found;
    }
  }

  /** The segments that the hard state names must be there. */
  *#checkEnds(segments: readonly SegmentSummary[]): Iterable<VerifyFinding> {
    const { firstSegment, activeSegment } = this.#facts;
    for (const [which, ref] of [
      ["oldest", firstSegment],
      ["active", activeSegment],
    ] as const) {
      if (ref === undefined || positionOf(segments, ref) >= 0) continue;
      const file = join(this.#directory, `${segmentStem(ref, undefined)}.log`);
      yield absentFile(file, `absent; the hard state names it as the ${which} segment`);
    }
  }

  /**
   * Finds the range from the first to the active segment. Segments that a snapshot covers may lie
   * before it.
   */
  #namedAmong(segments: readonly SegmentSummary[]): {
    readonly first: number;
    readonly end: number;
  } {
    const { firstSegment, activeSegment, lastIncluded } = this.#facts;
    const covered =
      firstSegment !== undefined && firstSegment.firstIndex - 1 <= (lastIncluded?.index ?? 0);
    const first = covered ? positionOf(segments, firstSegment) : 0;
    const last = activeSegment === undefined ? -1 : positionOf(segments, activeSegment);
    return { first: Math.max(0, first), end: last < 0 ? segments.length : last + 1 };
  }

  async *#checkSegments(segments: readonly SegmentSummary[]): AsyncIterable<VerifyFinding> {
    const lastSealed = segments.findLastIndex(isSealed);
    const check = (summary: SegmentSummary, at: number, expectedStart?: SegmentStart) => {
      const [previous, next] = [segments[at - 1], segments[at + 1]];
      return this.#checkSegment(summary, {
        expectedStart,
        nextFirstIndex: next && startOf(next)?.firstIndex,
        laterSealed: at < lastSealed,
        previousIsSealed: previous !== undefined && isSealed(previous),
      });
    };

    // A sealed segment states where it begins, so its check need not wait for the one before.
    const ofSealed = mapFiles(
      segments,
      ({ logBytes = 0 }) => logBytes,
      async (summary, at) => (isSealed(summary) ? check(summary, at) : undefined),
    );

    let expectedStart = this.#startOfFirst(segments[0]);
    for await (const [summary, sealedReport, at] of ofSealed) {
      const isHalf = summary.logBytes === undefined || summary.header === "absent";
      if (isHalf && (await this.#prefixWasDeleted())) {
        expectedStart = undefined;
        continue;
      }

      yield* this.#checkNames(summary, segments[at - 1], expectedStart);
      const report = isSealed(summary) ? sealedReport : await check(summary, at, expectedStart);
      if (report !== undefined) this.#count(summary, report);
      yield* report?.findings ?? [];
      if (summary.headFault !== undefined) yield corruptHead(summary.logPath, summary.headFault);
      expectedStart = report?.nextStart;
    }
  }

  /**
   * Returns whether a running node has deleted old segments since the check began, which would
   * explain missing files.
   */
  async #prefixWasDeleted(): Promise<boolean> {
    const { firstSegment, manifestNow } = this.#facts;
    const now = await manifestNow?.();
    return now !== undefined && now.firstSegment?.firstIndex !== firstSegment?.firstIndex;
  }

  /** Returns where the oldest segment must begin, which is at entry 1 or after a checkpoint. */
  #startOfFirst(first: SegmentSummary | undefined): SegmentStart | undefined {
    const { origin, firstSegment, starts = [] } = this.#facts;
    const firstIndex = firstSegment?.firstIndex ?? (first && startOf(first)?.firstIndex);
    if (firstIndex === 1) return origin;
    const start = starts.find(({ last }) => last.index + 1 === firstIndex);
    return start && startBehind(start);
  }

  *#checkNames(
    summary: SegmentSummary,
    previous: SegmentSummary | undefined,
    expected: SegmentStart | undefined,
  ): Iterable<VerifyFinding> {
    const { logBytes, logPath, header, indexPath, stem } = summary;
    if (logBytes === undefined) yield absentFile(logPath, "absent; its .index file is there");
    if (header === "absent") yield absentIndexEntries(indexPath);

    const start = startOf(summary);
    if (start === undefined || expected === undefined) return;

    const place = { file: logPath, byte: 0, index: start.firstIndex };
    const previousStart = previous && startOf(previous);
    if (start.firstIndex > expected.firstIndex) {
      const file = join(this.#directory, `${segmentStem(expected, previousStart)}.log`);
      yield absentFile(file, `absent; entries ${expected.firstIndex} to ${start.firstIndex - 1}`);
    } else if (!continues(start, expected)) {
      yield discontinuity({ ...place, what: whyNotAfter(previous, expected) });
    }

    if (!isNamedAs(stem, start, previousStart)) {
      yield discontinuity({ ...place, what: "the file's name does not fit the entries in it" });
    }
  }

  /**
   * Checks one segment. A running node may truncate, roll or seal it between two reads, so an
   * unsealed segment with findings is checked again. Only real corruption appears both times.
   * @returns Undefined if the `.log` file does not exist or has been deleted.
   */
  async #checkSegment(
    summary: SegmentSummary,
    neighbours: Neighbours,
  ): Promise<SegmentReport | undefined> {
    if (summary.logBytes === undefined) return undefined;

    const report = await unlessDeleted(this.#fileSystem, summary.logPath, () =>
      checkSegment(this.#fileSystem, summary, neighbours),
    );
    if (report === undefined || isSealed(summary) || report.findings.length === 0) return report;

    const again = await summarizeSegment(this.#fileSystem, this.#directory, summary.name);
    if (again.logBytes === undefined) return undefined;
    return checkSegment(this.#fileSystem, again, neighbours);
  }

  #count(summary: SegmentSummary, report: SegmentReport): void {
    const counts = this.#counts;
    counts.files += summary.header === "absent" ? 1 : 2;
    counts.segments++;
    if (isSealed(summary)) counts.sealedSegments++;
    counts.frames += report.statistics.frames;
    counts.records += report.statistics.records;
    counts.rows += report.indexEntries;
    counts.bytes += report.bytes;
  }

  /**
   * Checks a segment newer than the active one. An interrupted roll or truncation leaves such a
   * segment empty.
   */
  #checkLeftover(summary: SegmentSummary): readonly VerifyFinding[] {
    const { logPath, indexPath, logBytes, indexBytes } = summary;
    const findings: VerifyFinding[] = [];
    for (const [file, bytes, emptyBytes] of [
      [logPath, logBytes, 0],
      [indexPath, indexBytes, INDEX_HEADER_BYTES],
    ] as const) {
      if (bytes === undefined) continue;

      this.#counts.files++;
      this.#counts.bytes += bytes;
      if (bytes <= emptyBytes) continue;

      const what = "the segment holds entries, and the hard state does not name it";
      findings.push(
        corruptFrames({ file, byte: emptyBytes, what }, "a segment is named before it is filled"),
      );
    }

    if (findings.length > 0) return findings;
    return [leftover(logBytes === undefined ? indexPath : logPath)];
  }
}

function whyNotAfter(previous: SegmentSummary | undefined, { firstIndex }: SegmentStart): string {
  if (previous !== undefined) return `the segment does not continue ${previous.stem}.log`;
  if (firstIndex === 1) return "the log belongs to another cluster, or to other voters";
  return `the segment does not continue the checkpoint of entry ${firstIndex - 1}`;
}
