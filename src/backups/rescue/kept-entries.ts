// The intact entries after a lost one cannot stay in the log, and may have no other copy. So a
// rescue keeps them as segments in a folder `cut-…`, which `balsa dump` reads.
import type { Frame } from "../../common/frame.ts";
import type { LogRef } from "../../common/log-id.ts";
import { type FileSystem, withFile } from "../../storage/disk/file-system.ts";
import { copyFiles, exists } from "../../storage/disk/files.ts";
import { directoryOf, join, keptCutName, LOG_DIRECTORY } from "../../storage/disk/layout.ts";
import { segmentStem } from "../../storage/log/segment-files.ts";
import type { LogPlace, OpenedLog } from "./opened-log.ts";

/** Keeps the segments that a cut before `index` will shorten or delete. */
export function keepCutSegments({ log, place, deps }: OpenedLog, index: number): Promise<void> {
  const { fileSystem } = deps;
  const stems = log
    .segments()
    .filter(({ lastIndex }) => lastIndex >= index)
    .map(({ file }) => file.replace(/log$/, ""));
  const isCut = (name: string) => stems.some((stem) => name.startsWith(stem));

  return keep(fileSystem, keptPath(place, index), (folder) =>
    copyFiles(fileSystem, join(place.path, LOG_DIRECTORY), folder, isCut),
  );
}

/** Keeps the frames that follow a lost record of the journal, which the next start deletes. */
export async function keepStrandedFrames(
  fileSystem: FileSystem,
  place: LogPlace,
  frames: readonly Frame[],
): Promise<void> {
  const [first] = frames;
  if (first === undefined) return;
  await keepFrames(fileSystem, keptPath(place, first.header.index), frames);
}

/** Returns the folder in `place` for the entries from `index` on, of its own log or of `log`. */
export function keptPath(
  { identity, path }: LogPlace,
  index: number,
  log?: Omit<LogRef, "name">,
): string {
  return join(path, keptCutName(index, identity.cluster.clusterId, log));
}

export function keepFrames(
  fileSystem: FileSystem,
  path: string,
  frames: readonly Frame[],
): Promise<void> {
  return keep(fileSystem, path, async (folder) => {
    for (const [name, chunks] of segmentsOf(frames)) {
      await withFile(fileSystem, join(folder, name), "create", (file) =>
        file.writeAndSync(chunks, 0),
      );
    }
    await fileSystem.syncDirectory(folder);
  });
}

/** Returns the contents of files by their names. A file has consecutive entries of one segment. */
function segmentsOf(frames: readonly Frame[]): ReadonlyMap<string, readonly Uint8Array[]> {
  const files = new Map<string, Uint8Array[]>();
  let chunks: Uint8Array[] = [];

  for (const [at, { bytes, header }] of frames.entries()) {
    const { baseOffset, index, segmentFirstIndex } = header;
    const before = frames[at - 1]?.header;
    if (before?.index !== index - 1 || before.segmentFirstIndex !== segmentFirstIndex) {
      const start = { baseOffset, firstIndex: index };
      chunks = [];
      files.set(`${segmentStem(start, start)}.log`, chunks);
    }
    chunks.push(bytes);
  }
  return files;
}

/** The folder gets its name only when it is complete, so a repeated rescue can leave it alone. */
async function keep(
  fileSystem: FileSystem,
  kept: string,
  fill: (folder: string) => Promise<void>,
): Promise<void> {
  if (await exists(fileSystem, kept)) return;

  const unfinished = `${kept}.new`;
  await fileSystem.removeDirectory(unfinished);
  await fileSystem.makeDirectory(unfinished);
  await fill(unfinished);

  await fileSystem.rename(unfinished, kept);
  await fileSystem.syncDirectory(directoryOf(kept));
}
