import type { Mutant } from "../mutant.ts";

/** Writes, syncs and recovery of the log in a wrong order. */
export const STORAGE_BUGS: readonly Mutant[] = [
  {
    name: "index-before-frames",
    id: "s01",
    title: "index entries are written while their frames are still being synced",
    source: "docs/internals/crash-safety.md: the order of a group commit",
    breaks:
      "A power loss leaves an index entry without a frame: a torn write looks like corruption.",
    edits: [
      {
        file: "storage/log/writer.ts",
        find: "    const synced = files.log.writeAndSync(chunks, position);\n",
        replace: `    const synced = files.log.writeAndSync(chunks, position);
    if (!isEmptyGroup(group)) this.#indexEntries.add(group, indexed);
`,
      },
      {
        file: "storage/log/writer.ts",
        find: `    cache.evict(group.last);
    this.#indexEntries.add(group, indexed);
`,
        replace: "    cache.evict(group.last);\n",
      },
    ],
  },
  {
    name: "frames-unsynced",
    id: "s02",
    title: "frames are acknowledged from the page cache",
    source: "MongoDB, Kafka, Redis: acknowledgement without sync",
    breaks: "A power loss deletes entries that a majority had acknowledged.",
    edits: [
      {
        file: "storage/log/writer.ts",
        find: "    const synced = files.log.writeAndSync(chunks, position);\n",
        replace: "    const synced = files.log.write(chunks, position);\n",
      },
    ],
  },
  {
    name: "unlink-without-emptying",
    id: "s03",
    title: "a segment is unlinked without being emptied first",
    source: "decision 0006",
    breaks: "A crash leaves a file with truncated entries.",
    edits: [
      {
        file: "storage/log/segment-files.ts",
        find: "    await this.cut(files, INDEX_HEADER_BYTES, 0);\n",
        replace: "",
      },
    ],
    simulation: { faults: "isolate,split,crash-at-place", fixed: { segmentBytes: 512 } },
  },
  {
    name: "corruption-as-torn-tail",
    id: "s04",
    title: "recovery truncates corruption as if it were a torn tail",
    source: 'etcd, ZooKeeper, LogCabin: "Redundancy does not imply fault tolerance", FAST 2017',
    breaks: "Entries that were acknowledged vanish from a log, and elections are won without them.",
    edits: [
      {
        file: "storage/log/proof.ts",
        find: 'return "its index entry proves that it was synced";',
        replace: "return undefined;",
      },
      {
        file: "storage/log/proof.ts",
        find: 'return "a later index entry knows that it was committed";',
        replace: "return undefined;",
      },
      {
        file: "storage/recovery/segment-rules.ts",
        find: "  if (previousIsSealed && index === firstIndex) {\n",
        replace: `  if (index < firstIndex + indexEntries.proven) return undefined;
  if (index <= indexEntries.knownCommit) return undefined;
  if (previousIsSealed && index === firstIndex) {
`,
      },
    ],
    simulation: { faults: "damage" },
  },
  {
    name: "recovery-unsynced",
    id: "s05",
    title: "recovery does not sync what it found",
    source: "fsyncgate; raft-wal",
    breaks: "Entries that are only in the page cache are acknowledged, and lost at a power loss.",
    edits: [
      {
        file: "storage/recovery/recover-log.ts",
        find: `  if (logBytes > frameBytes) await files.log.truncate(frameBytes);
  await files.log.sync();
`,
        replace: "  if (logBytes > frameBytes) await files.log.truncate(frameBytes);\n",
      },
      {
        file: "storage/recovery/recover-log.ts",
        find: "if (active && proven < count && ",
        replace: "if (active && proven < 0 && ",
      },
    ],
  },
  {
    name: "recovery-trusts-failed-sync",
    id: "s06",
    title: "recovery syncs the pages of a failed sync without writing them again",
    source: "fsyncgate (PostgreSQL 2018)",
    breaks: "The pages of a failed sync are clean, so a second sync writes nothing.",
    edits: [
      {
        file: "storage/recovery/recover-log.ts",
        find: "if (active && proven < count && ",
        replace: "if (active && proven < 0 && ",
      },
    ],
    simulation: { faults: "sync-error,power-loss" },
  },
  {
    name: "truncate-frames-first",
    id: "s07",
    title: "a truncation deletes the frames before their index entries",
    source: "docs/internals/crash-safety.md: truncateSuffix",
    breaks: "A crash leaves index entries without frames: an intact log looks corrupt.",
    edits: [
      {
        file: "storage/log/segment-files.ts",
        find: `    await files.index.truncate(indexBytes);
    await files.index.sync();
    await files.log.truncate(logBytes);
    await files.log.sync();
`,
        replace: `    await files.log.truncate(logBytes);
    await files.log.sync();
    await files.index.truncate(indexBytes);
    await files.index.sync();
`,
      },
    ],
    simulation: { faults: "isolate,split,crash-at-place", fixed: { segmentBytes: 2048 } },
  },
  {
    name: "manifest-before-directory-sync",
    id: "s08",
    title: "the manifest names a segment before its directory is synced",
    source: "etcd #6368, reversed",
    breaks: "A crash between the two leaves a manifest that names missing files.",
    edits: [
      {
        file: "storage/log/segment-files.ts",
        find: `    await log.sync();
    await this.fileSystem.syncDirectory(this.#directory);
`,
        replace: "    await log.sync();\n",
      },
      {
        file: "storage/log/segment-files.ts",
        find: "    await hardState.update(patch);\n",
        replace: `    await hardState.update(patch);
    await this.fileSystem.syncDirectory(this.#directory);
`,
      },
    ],
  },
  {
    name: "roll-before-index",
    id: "s09",
    title: "a roll does not wait for the index entries of the segment before",
    source: "docs/internals/crash-safety.md: a roll",
    breaks: "The next segment exists before the one it follows is complete.",
    edits: [
      {
        file: "storage/log/writer.ts",
        find: "    await this.#indexEntries.idle();\n    const files",
        replace: "    const files",
      },
    ],
    simulation: { faults: "late-sync", fixed: { segmentBytes: 2048 } },
  },
  {
    name: "hard-state-copies-at-once",
    id: "s10",
    title: "both copies of the hard state are written at the same time",
    source: "TigerBeetle's superblock, RAID 1 write hole",
    breaks: "One power loss tears both, and the node loses its vote.",
    edits: [
      {
        file: "storage/disk/paired-record.ts",
        find: "    for (const file of this.#files) await file.writeAndSync([bytes], 0);\n",
        replace:
          "    await Promise.all(this.#files.map((file) => file.writeAndSync([bytes], 0)));\n",
      },
    ],
  },
  {
    name: "hard-state-unsynced",
    id: "s11",
    title: "term and vote are written and never synced",
    source: "nodedb #161, at the disk",
    breaks: "A node that loses power loses its term, its vote and its incarnation.",
    edits: [
      {
        file: "storage/disk/paired-record.ts",
        find: "    for (const file of this.#files) await file.writeAndSync([bytes], 0);\n",
        replace: "    for (const file of this.#files) await file.write([bytes], 0);\n",
      },
    ],
  },
  {
    name: "failed-sync-retried",
    id: "s12",
    title: "a failed sync is tried again",
    source: "fsyncgate (PostgreSQL 2018)",
    breaks: "The second sync succeeds without writing: a power loss deletes what it confirmed.",
    edits: [
      {
        file: "storage/log/writer.ts",
        find: "    const synced = files.log.writeAndSync(chunks, position);\n",
        replace: `    const synced = files.log
      .writeAndSync(chunks, position)
      .catch(() => files.log.sync());
`,
      },
    ],
    simulation: { faults: "sync-error,power-loss" },
  },
  {
    name: "seal-before-commit",
    id: "s13",
    title: "a segment is sealed before the next one's first entry is committed",
    source: "docs/internals/crash-safety.md: segments",
    breaks: "A truncated suffix begins in a sealed file.",
    edits: [
      {
        file: "storage/log/sealer.ts",
        find: "    const lastSafe = Math.min(this.#contents.committed, this.#contents.durable);\n",
        replace: "    const lastSafe = this.#contents.durable;\n",
      },
    ],
  },
  {
    name: "commit-index-ahead-of-disk",
    id: "s14",
    title: "an index entry names a commit index that this disk has not reached",
    source: "docs/internals/crash-safety.md: index entries",
    breaks:
      "A power loss leaves an index entry without an entry: a torn write looks like corruption.",
    edits: [
      {
        file: "storage/log/index-entry-writer.ts",
        find: "    const knownCommit = Math.min(this.#contents.knownCommit, last);\n",
        replace: "    const knownCommit = this.#contents.committed;\n",
      },
    ],
  },
  {
    name: "frame-buffer-reused",
    id: "s15",
    title: "the memory of a frame is used again while the frame is still being written",
    source: "buffer pools in general",
    breaks: "The disk gets the bytes of later entries.",
    edits: [
      {
        file: "storage/log/writer.ts",
        find: "    const synced = files.log.writeAndSync(chunks, position);\n",
        replace: `    const synced = files.log.writeAndSync(chunks, position);
    cache.evict(group.last);
`,
      },
    ],
  },
  {
    name: "folder-closed-under-call",
    title: "the descriptor of a held folder is closed while a call still uses it",
    source: "descriptors that are closed too early, in general",
    breaks: "The call writes or deletes in the next folder that gets the same number.",
    edits: [
      {
        file: "storage/system/held-folder.ts",
        find: "    this.#closed = true;\n    await this.#closeIfUnused();\n",
        replace:
          "    this.#closed = true;\n    this.#calls = 0;\n    await this.#closeIfUnused();\n",
      },
    ],
    test: "test/storage/system/held-folder.test.ts",
  },
  {
    name: "unmounted-is-empty",
    title: "a link to a disk that is not mounted counts as an empty folder",
    source: "docs/internals/deleting.md",
    breaks: "A directory whose records are out of reach gets the identity of a new disk.",
    edits: [
      {
        file: "storage/own-files.ts",
        find: "else if (inside === undefined) sorted.own.push(path);",
        replace: "else if (inside === undefined) continue;",
      },
    ],
    test: "test/storage/foreign-files.long.test.ts",
  },
];
