import { cpSync, existsSync, linkSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { seededRandom } from "#dist/common/ports.js";
import { openDataDirectory } from "#dist/storage/data-directory.js";
import { nodeFileSystem } from "#dist/storage/node-file-system.js";

export interface StoppedNode {
  readonly dataDirectory: string;
  readonly nodeId: string;
}

/**
 * Gives a stopped node the log of another node of its cluster. Files that no longer change are hard
 * links, so three logs of 10 GB need the space of one. The two newest segments are copied, because
 * recovery writes to them.
 */
export async function adoptLog(from: StoppedNode, to: StoppedNode): Promise<void> {
  for (const folder of ["log", "snapshots"]) {
    const [source, target] = [join(from.dataDirectory, folder), join(to.dataDirectory, folder)];
    rmSync(target, { recursive: true, force: true });
    mkdirSync(target);
    // There are no snapshots before the first segment is sealed.
    if (!existsSync(source)) continue;
    const names = readdirSync(source).sort();
    for (const [at, name] of names.entries()) {
      if (at < names.length - 4) linkSync(join(source, name), join(target, name));
      else cpSync(join(source, name), join(target, name));
    }
  }
  const { currentTerm, firstSegment, activeSegment, lastIncluded } = await manifestOf(from);
  const data = await open(to);
  try {
    const later = Math.max(currentTerm, data.hardState.current.currentTerm) as typeof currentTerm;
    const { votedFor, currentTerm: known } = data.hardState.current;
    await data.hardState.update({
      firstSegment,
      activeSegment,
      lastIncluded,
      currentTerm: later,
      votedFor: later === known ? votedFor : undefined,
    });
  } finally {
    await data.close();
  }
}

async function manifestOf(node: StoppedNode) {
  const data = await open(node);
  const { current } = data.hardState;
  await data.close();
  return current;
}

function open({ dataDirectory, nodeId }: StoppedNode) {
  return openDataDirectory(nodeFileSystem, dataDirectory, { nodeId, random: seededRandom(1) });
}
