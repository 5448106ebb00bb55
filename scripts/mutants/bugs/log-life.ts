import type { Mutant } from "../mutant.ts";
import { COMPACTED, COMPACTED_IN_TIERS, TRIMMED } from "../worlds.ts";

/** Deleted segments, checkpoints, compaction and timestamps. */
export const LOG_LIFE_BUGS: readonly Mutant[] = [
  {
    name: "delete-before-log-start",
    id: "p01",
    title: "segments are deleted before the hard state says that the log begins after them",
    source: "the order of docs/internals/crash-safety.md",
    breaks: "A crash between the two leaves a manifest that names deleted files.",
    edits: [
      {
        file: "storage/log/segment-files.ts",
        find: `    await this.#named().update({ ...recorded, firstSegment: next });
    await this.#remove(paths,`,
        replace: `    const save = () => this.#named().update({ ...recorded, firstSegment: next });
    await this.#remove(paths,`,
      },
      {
        file: "storage/log/segment-files.ts",
        find: `this.#remove(paths, halfway);
`,
        replace: `this.#remove(paths, halfway);
    await save();
`,
      },
    ],
    simulation: { fixed: TRIMMED },
  },
  {
    name: "checkpoint-directory-unsynced",
    id: "p02",
    title: "a checkpoint is renamed and its directory is not synced",
    source: "etcd 3.6.15: the directory of snapshots",
    breaks: "After a power loss the log begins without a checkpoint.",
    edits: [
      {
        file: "storage/snapshots/checkpoints.ts",
        find:
          "await replaceFile(fileSystem, path, unfinishedName(path), (file) =>\n" +
          "      writeCheckpoint(file, checkpoint),\n    );",
        replace: `const file = await fileSystem.open(unfinishedName(path), "create");
    await writeCheckpoint(file, checkpoint);
    await file.sync();
    await file.close();
    await fileSystem.rename(unfinishedName(path), path);`,
      },
    ],
    simulation: { fixed: TRIMMED },
  },
  {
    name: "log-deleted-before-snapshot",
    id: "p03",
    title: "a log is deleted for a snapshot before the hard state says so",
    source: "the order of docs/internals/crash-safety.md",
    breaks: "A crash while it is installed leaves neither the old log nor the new one.",
    edits: [
      {
        file: "storage/log/segment-files.ts",
        find: "update({ ...recorded, lastIncluded: start.last, reset: start });",
        replace: "update({ ...recorded, lastIncluded: start.last });",
      },
    ],
    simulation: { fixed: TRIMMED },
  },
  {
    name: "snapshot-unsynced",
    id: "p04",
    title: "a snapshot counts as installed before it is on the disk",
    source: "the order of docs/internals/crash-safety.md",
    breaks: "A follower acknowledges entries that a crash can delete.",
    edits: [
      {
        file: "replica/snapshots/receiver.ts",
        find: `    await durable;
    await prepared.adopt();
    this.#installed(start.last);
`,
        replace: `    this.#installed(start.last);
    await durable;
    await prepared.adopt();
`,
      },
    ],
    simulation: { faults: "absence,power-loss-after-installation", fixed: TRIMMED },
  },
  {
    name: "trim-before-commit",
    id: "p05",
    title: "a leader moves the log start before the decision is committed",
    source: "the three positions of docs/internals/log-maintenance.md",
    breaks:
      "Records that a deposed leader had trimmed come back, and checkpoints differ between nodes.",
    edits: [
      {
        file: "statemachine/log-state.ts",
        find: "  image(): StateImage {\n",
        replace: `  decided(offset: Offset): void {
    this.#logStartOffset = Offset(Math.max(this.#logStartOffset, offset));
  }

  image(): StateImage {
`,
      },
      {
        file: "replica/appends/proposals.ts",
        find: "    const done = Promise.withResolvers<AppendAck>();\n",
        replace: `    for (const entry of entries)
      if (entry !== "noop" && entry.control === "trim")
        this.#context.state.decided(entry.logStartOffset);
    const done = Promise.withResolvers<AppendAck>();
`,
      },
    ],
  },
  {
    name: "snapshot-hashes-unchecked",
    id: "p06",
    title: "received files are not compared with the offered hashes",
    source: "the transfer of docs/internals/wire.md",
    breaks: "Bytes that changed in transit, or while they were staged, become part of the log.",
    edits: [
      {
        file: "storage/snapshots/incoming-snapshot.ts",
        find: '      if (!whole || hash.digest("hex") !== sha256) return',
        replace: '      if (!whole || hash.digest("hex").length !== sha256.length) return',
      },
      {
        file: "storage/snapshots/incoming-snapshot.ts",
        find: "path)) !== part.sha256) {",
        replace: "path)).length !== part.sha256.length) {",
      },
    ],
    simulation: { faults: "incoming-rot,absence,wipe", fixed: COMPACTED },
  },
  {
    name: "compaction-wrong-offsets",
    id: "p07",
    title: "compaction uses a batch's first offset for all its records",
    source: "a cleaner that does not count within a batch",
    breaks: "The newest record of a key is dropped when it is not the first of its batch.",
    edits: [
      {
        file: "storage/compaction/merge.ts",
        find: "records.map((record, i) => filter.keeps(record, header.baseOffset + i, ",
        replace: "records.map((record) => filter.keeps(record, header.baseOffset, ",
      },
    ],
    simulation: { fixed: COMPACTED },
  },
  {
    name: "compacted-files-deleted-early",
    id: "p08",
    title: "compacted files are deleted before the hard state names those that replace them",
    source: "the order of docs/internals/crash-safety.md",
    breaks: "A crash between the two leaves a hard state that names deleted files.",
    edits: [
      {
        file: "storage/compaction/compacted-log.ts",
        find: `      await hardState.update({ compactedTo: order.index });
      this.#counters = withRun(this.#counters, result.counters);
      await this.#adopt(result.manifest);
`,
        replace: `      await this.#adopt(result.manifest);
      await hardState.update({ compactedTo: order.index });
      this.#counters = withRun(this.#counters, result.counters);
`,
      },
    ],
    simulation: { fixed: COMPACTED },
  },
  {
    name: "tombstone-deleted-early",
    id: "p09",
    title: "a tombstone is deleted while an uncompacted file has older records of its key",
    source: "Cassandra's zombies; LSM trees that drop deletes above the last level",
    breaks: "A deleted key comes back.",
    edits: [
      {
        file: "storage/compaction/retention-filter.ts",
        find: "  if (!oldest) return 0;\n",
        replace: "",
      },
    ],
    simulation: { fixed: COMPACTED_IN_TIERS },
  },
  {
    name: "checkpoint-forgets-log-start",
    id: "p10",
    title: "a node that starts from a checkpoint forgets the log start",
    source: "the image of docs/internals/log-maintenance.md",
    breaks: "Trimmed records come back after a restart.",
    edits: [
      {
        file: "statemachine/log-state.ts",
        find: "    this.#logStartOffset = image.logStartOffset;\n",
        replace: "",
      },
    ],
  },
  {
    name: "non-voter-commits",
    id: "p11",
    title: "a node that does not vote any more counts for commits",
    source: "RedisLabs/raft PR #13, the other half",
    breaks: "An append is acknowledged that only a minority of the voters has.",
    edits: [
      {
        file: "raft/commit.ts",
        find: "    if (!countsForQuorum(state, voter)) return ZERO_INDEX;\n",
        replace: "",
      },
    ],
    simulation: { faults: "life" },
  },
  {
    name: "compaction-manifest-unsynced",
    id: "p12",
    title: "the hard state names a manifest of compacted files that is in the page cache only",
    source: "the order of docs/internals/crash-safety.md",
    breaks: "After a power loss the compacted log cannot be opened.",
    edits: [
      {
        file: "storage/compaction/manifest.ts",
        find:
          "await replaceFile(fileSystem, path, `${path}.tmp`, " +
          "(file) => file.write([bytes], 0));",
        replace: `const file = await fileSystem.open(\`\${path}.tmp\`, "create");
  await file.write([bytes], 0);
  await file.close();
  await fileSystem.rename(\`\${path}.tmp\`, path);
  await fileSystem.syncDirectory(directory);`,
      },
    ],
    simulation: { fixed: COMPACTED },
  },
  {
    name: "delete-before-upload",
    id: "p13",
    title: "nodes delete their copies before the remote store has confirmed the object",
    source: "the order of docs/internals/log-maintenance.md",
    breaks: "A part of the log is nowhere when the leader fails during an upload.",
    edits: [
      {
        file: "replica/truncation/retention.ts",
        find: "const uploadedTo = remote.at(-1)?.lastIndex ?? 0;",
        replace: "const uploadedTo = remote.length + Number.POSITIVE_INFINITY;",
      },
      {
        file: "replica/truncation/deletion-plan.ts",
        find: "segment.lastIndex <= (compacted?.index ?? 0)",
        replace: "segment.lastIndex <= (compacted?.index || Infinity)",
      },
    ],
    simulation: { faults: "remote" },
  },
  {
    name: "object-deleted-before-commit",
    id: "p14",
    title: "an object is deleted when its trim is proposed, not when that is committed",
    source: "the order of docs/internals/log-maintenance.md",
    breaks: "The leader is replaced, its trim is lost, and with it records that the log still has.",
    edits: [
      {
        file: "replica/truncation/truncation.ts",
        find: "    this.isProposing = true;\n",
        replace: `    this.isProposing = true;
    const { remote, state } = this.#context;
    for (const entry of entries)
      for (const one of state.remote?.segments ?? [])
        if (typeof entry === "object" && entry.control === "trim")
          if (one.nextOffset <= entry.logStartOffset)
            remote.store?.delete(one.object).catch(() => undefined);
`,
      },
    ],
    simulation: { faults: "remote" },
  },
  {
    name: "leader-clock-alone",
    id: "t01",
    title: "a leader stamps with its own clock and ignores the other clocks",
    source: "Balsa before time periods; most logs",
    breaks: "One clock that is wrong for seconds makes timestamps useless for years.",
    edits: [
      {
        file: "replica/appends/stamper.ts",
        find: 'accepted[0]?.type === "noop" ? time.nowMs(timestamp)',
        replace: "true ? this.#context.clock.wallMs()",
      },
    ],
    simulation: { faults: "clocks" },
  },
  {
    name: "key-read-behind",
    id: "k01",
    title: "a node reads by key before it has read the end of the log",
    source: "tables that lag behind their log: Kafka Streams and others",
    breaks: "A client reads the old value of a key after the new one was acknowledged.",
    edits: [
      {
        file: "features/keys/read-newest.ts",
        find: "await keys.newest(key, end, options)",
        replace: "await keys.newest(key, Math.min(end, keys.position) as Offset, options)",
      },
    ],
    simulation: { fixed: COMPACTED },
  },
  {
    name: "key-condition-ignores-uncommitted",
    id: "k02",
    title: "a condition on a key is compared with committed records only",
    source: "compare-and-set on a cache of applied state: many services on top of a log",
    breaks: "Two clients change the same value, and one change is lost.",
    edits: [
      {
        file: "replica/appends/stamped-keys.ts",
        find: "if (stamped !== undefined) return this.#index.unlessTrimmed(stamped);",
        replace: "if (stamped !== undefined) return this.#index.newestNow(key);",
      },
    ],
    simulation: { fixed: COMPACTED },
  },
  {
    name: "nonce-reused-by-new-leader",
    id: "e01",
    title: "a nonce is used twice after a change of leader",
    source: "the rule of docs/internals/formats.md",
    breaks: "Who has both records learns how they differ, and can forge others.",
    edits: [
      {
        file: "features/encryption/log-encryption.ts",
        find: '!== "leader") this.encryptor = undefined;',
        replace: '!== "leader") return;',
      },
      {
        file: "storage/encryption/payload-cipher.ts",
        find: "if (this.#offset === undefined || offset <= this.#offset) this",
        replace: "if (this.#offset === undefined) this",
      },
    ],
    simulation: { faults: "encrypted" },
  },
  {
    name: "nonce-reused-by-compaction",
    id: "e02",
    title: "a nonce is used twice by compaction",
    source: "the rule of docs/internals/formats.md",
    breaks: "Who has both records learns how they differ, and can forge others.",
    edits: [
      {
        file: "storage/compaction/run.ts",
        find: ".encryptor(keyId, encryption.random);",
        replace: ".encryptor(keyId, { next: () => 1 / (order.index + 1) });",
      },
    ],
    simulation: { faults: "encrypted", fixed: COMPACTED },
  },
];
