// In the log lab, a student writes a segmented log, and its disk operations are recorded. This file
// turns each step of that recording into a drawing of the files.
import type {
  ByteRange,
  DirectoryPicture,
  DiskRecording,
  FilePicture,
  NameChange,
} from "../../common/scene/disk-recording.ts";
import { type Bar, bytesText, type Part } from "./bar.ts";

/** The bytes of a file that one step wrote. */
interface Write {
  readonly range: ByteRange;
  readonly step: number;
  /** How to draw the bytes. It is set only if the step is a power cut that corrupted them. */
  readonly harm?: Omit<Part, "range"> | undefined;
}

interface DiskState extends DirectoryPicture {
  /** For each file name, the writes that produced the file's current bytes. */
  readonly writes: ReadonlyMap<string, readonly Write[]>;
}

export interface DiskDrawing {
  readonly directory: DirectoryPicture;
  readonly bars: readonly Bar[];
  /** The latest power cut up to this step. */
  readonly powerCut: PowerCutDrawing | undefined;
}

export interface PowerCutDrawing {
  readonly step: number;
  readonly before: readonly Bar[];
  readonly after: readonly Bar[];
  /** The file creations, renames and removals that were not synced when the power failed. */
  readonly unsyncedNames: readonly NameChange[];
}

/** The most writes that are drawn for one file. With more, each would be too thin to see. */
const MAX_DRAWN_WRITES = 120;

/**
 * Returns the drawing of the files after step `at`, which counts from 0. (The texts for the user
 * count steps from 1.)
 */
export function drawDisk({ steps, broken }: DiskRecording, at: number): DiskDrawing {
  const barsOf = (state: DiskState) =>
    state.files.map((file) => fileBar(file, state, broken?.guiltyStep));

  let state: DiskState = { files: [], unsyncedNames: [], writes: new Map() };
  let cut: { step: number; before: DiskState; after: DiskState } | undefined;
  for (const [step, { kind, touched, after }] of steps.slice(0, at + 1).entries()) {
    const before = state;
    if (after !== undefined) state = carriedOver(before, after, kind === "powerCut");
    if (kind === "powerCut") {
      state = harmed(before, state, step);
      cut = { step, before, after: state };
    } else if (after !== undefined && touched?.range !== undefined) {
      state = written(state, touched.file, { range: touched.range, step });
    }
  }

  const powerCut = cut && {
    step: cut.step,
    before: byName(barsOf(cut.before)),
    after: leftBy(cut.before, barsOf(cut.after), cut.after),
    unsyncedNames: cut.before.unsyncedNames,
  };
  return { directory: state, bars: byName(barsOf(state)), powerCut };
}

const NAMES = new Intl.Collator("en", { numeric: true });

/** Puts `128.log` before `1024.log`, so that the segments stand in the order of the log. */
function byName(bars: readonly Bar[]): Bar[] {
  return bars.toSorted((a, b) => NAMES.compare(a.name, b.name));
}

export function nameChangeText({ removed, added }: NameChange): string {
  if (removed === undefined) return `create ${added}`;
  return added === undefined ? `remove ${removed}` : `rename ${removed} to ${added}`;
}

/**
 * Carries each file's list of writes over to the directory's next state, `after`. A renamed file
 * keeps its list, and a truncated file loses the writes beyond its new end.
 */
function carriedOver(before: DiskState, after: DirectoryPicture, isPowerCut: boolean): DiskState {
  const { removed, added } = after.unsyncedNames.at(-1) ?? {};
  const isRename = after.unsyncedNames.length > before.unsyncedNames.length;
  const writes = new Map<string, readonly Write[]>();
  for (const file of after.files) {
    const renamed = isRename && added === file.name ? removed : file.name;
    const origin = isPowerCut ? originOf(file, before, after)?.name : renamed;
    const known = before.writes.get(origin ?? "") ?? [];
    writes.set(file.name, without(known, [file.size, Infinity]));
  }
  return { ...after, writes };
}

/**
 * Records the bytes that a power cut has corrupted, so that they are drawn as corrupt until they
 * are overwritten.
 */
function harmed(before: DiskState, after: DiskState, step: number): DiskState {
  let state = after;
  for (const file of after.files) {
    const origin = originOf(file, before, after);
    for (const { range, ...harm } of origin ? corruptParts(origin, file) : []) {
      if (range[0] < file.size) state = written(state, file.name, { range, step, harm });
    }
  }
  return state;
}

function written(state: DiskState, file: string, write: Write): DiskState {
  const others = without(state.writes.get(file) ?? [], write.range).slice(1 - MAX_DRAWN_WRITES);
  return { ...state, writes: new Map(state.writes).set(file, [...others, write]) };
}

function without(writes: readonly Write[], [from, to]: ByteRange): readonly Write[] {
  return writes.flatMap(({ range: [first, end], ...write }) => {
    const sides: ByteRange[] = [
      [first, Math.min(end, from)],
      [Math.max(first, to), end],
    ];
    return sides.filter(([a, b]) => a < b).map((range) => ({ ...write, range }));
  });
}

function holds([from, to]: ByteRange, byte: number): boolean {
  return from <= byte && byte < to;
}

function fileBar(file: FilePicture, state: DiskState, guiltyStep: number | undefined): Bar {
  const { name, size, unsynced, syncedSize } = file;
  const writes = state.writes.get(name) ?? [];

  // The bar is split where a write or an unsynced range begins or ends. Boundaries inside a write
  // are ignored, because a write is either synced as a whole or not at all.
  const loose = unsynced.flat().filter((edge) => !writes.some(({ range }) => holds(range, edge)));
  const edges = [0, size, ...loose, ...writes.flatMap(({ range }) => range)];
  const sorted = [...new Set(edges)].filter((edge) => edge <= size).sort((a, b) => a - b);

  const parts = sorted.slice(1).map((to, at): Part => {
    const from = sorted[at] ?? 0;
    const { step, harm } = writes.find(({ range }) => holds(range, from)) ?? {};
    if (harm !== undefined) return { ...harm, range: [from, to] };

    const isSynced = from < syncedSize && !unsynced.some((range) => holds(range, from));
    const origin = step === undefined ? "" : `written in step ${step + 1}, `;
    return {
      range: [from, to],
      tone: isSynced ? "synced" : "unsynced",
      label: step === undefined ? undefined : `step ${step + 1}`,
      title: `${origin}${isSynced ? "synced" : "not synced"}`,
      isMarked: step !== undefined && step === guiltyStep,
    };
  });

  const remarks: string[] = [];
  if (syncedSize > size) {
    const title = "cut off, but still on the device";
    parts.push({ range: [size, syncedSize], tone: "cut", label: "cut", title });
    remarks.push("its truncation is not synced");
  }
  if (state.unsyncedNames.some(({ added }) => added === name)) {
    remarks.push("its name is not synced");
  }

  return { name, size, parts, remarks };
}

/**
 * Given a file as it is after a power cut, returns the same file as it was before, perhaps under
 * another name. Returns undefined if the file had been removed or replaced, and came back only
 * because the power cut undid that unsynced change.
 */
function originOf(
  file: FilePicture,
  before: DirectoryPicture,
  after: DirectoryPicture,
): FilePicture | undefined {
  const named = (name: string | undefined) => before.files.find((one) => one.name === name);
  const same = named(file.name);
  const changes = before.unsyncedNames;
  if (same === undefined) return named(changes.findLast((one) => one.removed === file.name)?.added);
  const latest = changes.findLast(({ added }) => added === file.name);
  const isReplaced = latest?.removed !== undefined || changes.some((c) => c.removed === file.name);
  if (!isReplaced) return same;
  const isUndone = after.files.some(({ name }) => name === latest?.removed);
  return isUndone || !mayComeFrom(file, same) ? undefined : same;
}

/**
 * Whether a power cut could have turned `origin` into `file`. A power cut changes only bytes and
 * sizes that were not synced.
 */
function mayComeFrom(file: FilePicture, origin: FilePicture): boolean {
  const sizes = [origin.size, origin.syncedSize];
  if (file.size < Math.min(...sizes) || file.size > Math.max(...sizes)) return false;
  for (let byte = 0; byte < Math.min(file.size, origin.size); byte++) {
    if (byteOf(file, byte) !== byteOf(origin, byte)) {
      if (!origin.unsynced.some((range) => holds(range, byte))) return false;
    }
  }
  return true;
}

function byteOf({ hex }: FilePicture, byte: number): string | undefined {
  return hex?.slice(2 * byte, 2 * byte + 2);
}

/**
 * Returns the bars that show the files after a power cut. They are the given `bars`, with remarks
 * that describe each file's corruption, plus one bar for each file that was lost.
 */
function leftBy(before: DirectoryPicture, bars: readonly Bar[], after: DirectoryPicture): Bar[] {
  const origins = after.files.map((file) => originOf(file, before, after));
  const left = after.files.map((file, at): Bar => {
    const [bar = { ...file, parts: [] }, origin] = [bars[at], origins[at]];
    if (origin === undefined) {
      const isOlder = before.files.some(({ name }) => name === file.name);
      return { ...bar, remarks: [isOlder ? "the older file is back" : "the removed file is back"] };
    }

    const corruption = corruptParts(origin, file);
    const remarks = corruption.map(({ range, title }) => `${bytesText(range)}: ${title}`);
    if (origin.name !== file.name) remarks.unshift(`its rename to ${origin.name} is lost`);
    const lost = corruption.filter(({ tone }) => tone === "lost");
    return { ...bar, parts: [...bar.parts, ...lost], remarks };
  });

  const gone = before.files
    .filter((file) => !origins.includes(file))
    .filter(({ name }) => !after.files.some((file) => file.name === name))
    .map(({ name, size }): Bar => {
      const parts: Part[] = [{ range: [0, size], tone: "lost", label: "lost", title: "lost" }];
      return { name, size: 0, parts, remarks: ["the file is gone"] };
    });

  return byName([...left, ...gone]);
}

function corruptParts(origin: FilePicture, file: FilePicture): Part[] {
  const parts: Part[] = [];
  const add = (range: ByteRange, tone: Part["tone"], label: string, title = label): void =>
    void parts.push({ range, tone, label, title });

  if (origin.hex !== undefined && file.hex !== undefined) {
    for (const [from, to] of origin.unsynced) {
      const bytes = Array.from({ length: Math.min(to, file.size) - from }, (_, at) => from + at);
      const changed = bytes.filter((byte) => byteOf(origin, byte) !== byteOf(file, byte));
      const [first, last] = [changed[0], changed.at(-1)];
      if (first === undefined || last === undefined) continue;

      const range = [first, last + 1] as const;
      if (changed.every((byte) => byteOf(file, byte) === "00")) add(range, "zeros", "zeros");
      else add(range, "garbage", "wrong bytes", "not what was written");
    }
  }

  if (file.size < origin.size) add([file.size, origin.size], "lost", "lost");
  if (file.size > origin.size) {
    add([origin.size, file.size], "torn", "back", "back, because the truncation is lost");
  }
  return parts;
}
