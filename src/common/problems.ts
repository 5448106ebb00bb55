/**
 * The faults that last until an operator acts, and that no other part of the status shows. Each
 * kind appears in the status, on the page, in `balsa check` and in the metric `balsa_problem`.
 */
export const PROBLEM_KINDS = {
  accessFile: {
    severity: "critical",
    fix: "correct the file: the node reads it again by itself, and cannot start with it as it is",
  },
  addressOutdated: {
    severity: "warning",
    fix:
      "if the cluster has moved, keep the old machines off, and run that command for every node " +
      "before you restart any; if it is a copy, stop it, and restore a backup instead",
  },
  certificateFiles: {
    severity: "critical",
    fix: "correct the files: the node tries them again by itself; do not restart it before then",
  },
  clock: {
    severity: "warning",
    fix: "synchronize the clocks: retention by age waits unless a majority agrees on the time",
  },
  compactionOverdue: {
    severity: "warning",
    fix:
      "give the log a majority and this node free space; if the compaction is only slow, raise " +
      "`log.cleaner.io.max.bytes.per.second` in the node's file, or allow a longer lag",
  },
  conflict: {
    severity: "critical",
    fix:
      "stop the writers and copy every data directory; then choose one of the two histories " +
      "(docs/guide/troubleshooting.md#two-histories)",
  },
  cutKept: {
    severity: "warning",
    fix:
      "save the records that you need (`balsa dump --records` reads such a folder), and then " +
      "delete it: no retention or compaction erases them",
  },
  directoryMoved: {
    severity: "critical",
    fix:
      "move it back, or restart on the directory that you mean: new records go only into the " +
      "moved one",
  },
  diskSlow: { severity: "warning", fix: "see what else uses this disk, or replace it" },
  diskStalled: { severity: "critical", fix: "repair or replace this disk" },
  fileCorrupt: { severity: "warning", fix: "start the other nodes: one of them may have the file" },
  filesDeleted: {
    severity: "critical",
    fix:
      "do not stop or restart the node, whose open files may be the last copy: first save them " +
      "as docs/guide/troubleshooting.md#files-were-deleted shows",
  },
  followerBehind: {
    severity: "warning",
    fix:
      "give that follower a faster link or disk, or the room that it lacks, or append less: " +
      "until it has caught up, it cannot stand in for another node",
  },
  heldLogFull: {
    severity: "critical",
    fix:
      "remove that cause, or free space: until then the log refuses records, so that the other " +
      "logs keep their room (`balsa segments retention` says who holds each segment)",
  },
  keyAwaited: { severity: "warning", fix: "start every member with the same encryption keys" },
  keyIndex: {
    severity: "warning",
    fix: "remove that cause: until then this node may refuse reads and conditions by key",
  },
  keyMissing: {
    severity: "warning",
    fix:
      "put that key back before the last one in the key file, and restart the node " +
      "(docs/guide/encryption.md#what-goes-wrong)",
  },
  keysNearLimit: {
    severity: "warning",
    fix:
      "delete keys, or a compacted log that nobody needs, or put new keys into a log with " +
      "key.index: above the limit, this node refuses reads and conditions by key in this log",
  },
  keysUnverified: {
    severity: "warning",
    fix:
      "remove that cause, or give the topic key.routing=any: " +
      "until then, an append of a key to another partition than that of its hash may wait",
  },
  linkSlow: {
    severity: "warning",
    fix: "see what fills this node's network link: for now it leaves the leadership to the others",
  },
  partitionsUnread: {
    severity: "warning",
    fix:
      "run its program with the topic's name and a current client, or delete it if nobody needs " +
      "it (`balsa group list` and `balsa queue list` show who reads each partition)",
  },
  processorShort: {
    severity: "warning",
    fix:
      "raise or remove its CPU limit, or see what else uses the CPU; " +
      "otherwise send less, in larger batches, or use fewer logs",
  },
  queueSpace: {
    severity: "critical",
    fix: "free some disk space: the jobs then go on by themselves, and have lost no attempt",
  },
  remoteDelayed: {
    severity: "warning",
    fix: "check the remote storage and its settings on this node: its disk fills meanwhile",
  },
  remoteFenced: {
    severity: "critical",
    fix:
      "two copies of this cluster have used one remote storage: stop the one that runs on copied " +
      "disks; only if the other is gone for good, move that file away and restart this node",
  },
  remoteForeign: {
    severity: "critical",
    fix:
      "if this is a copy, leave the remote storage as it is; if the cluster has moved, and its " +
      "old nodes never start again, delete that folder, after which this cluster deletes the " +
      "records that it does not need (docs/guide/remote-storage.md#what-goes-wrong)",
  },
  remoteLost: {
    severity: "critical",
    fix:
      "check that this node uses the right remote storage; then put the object back from a copy " +
      "(docs/reference/storage.md#a-lost-object has the other ways)",
  },
  retentionHeld: {
    severity: "warning",
    fix:
      "let a queue or a group process these records, retry or drop a parked job, " +
      "or delete the queue or group that nobody needs: " +
      "the log grows meanwhile (`balsa segments retention` says who holds each segment)",
  },
  settingsBlocked: {
    severity: "warning",
    fix:
      "remove that cause, or give the topic its earlier settings: " +
      "until then, retention and compaction by size or age pause in this partition",
  },
  settingsIgnored: {
    severity: "warning",
    fix: "unset them, or give up the state as docs/reference/embedding.md shows",
  },
  sourceUnreadable: {
    severity: "warning",
    fix: "remove that cause: until then this node leaves the leadership of this log to the others",
  },
  stateBehind: {
    severity: "warning",
    fix:
      "wait if it is restoring or saving; otherwise make apply() faster, or append less; " +
      "restart the program if apply() hangs, and never await an append inside it",
  },
  stateDiverged: {
    severity: "critical",
    fix:
      "make apply() deterministic and snapshot() complete; let a node with the right state " +
      "lead, run `balsa snapshot trigger`, and then restart the wrong ones with an empty state",
  },
  statePaused: {
    severity: "warning",
    fix: "start this node with the newer version of the program",
  },
  stateUnsaved: {
    severity: "warning",
    fix: "remove that cause, and run `balsa snapshot trigger`: the log grows meanwhile",
  },
  syncsSlow: {
    severity: "warning",
    fix: "see what else uses this disk, and whether a cloud volume has used up its I/O credits",
  },
  tooManyKeys: {
    severity: "warning",
    fix:
      "delete keys, or a compacted log that nobody needs: until a compaction has dropped " +
      "enough of them, this node refuses reads and conditions by key in this log",
  },
  unexpectedError: {
    severity: "warning",
    fix: "find `met an unexpected` in this node's output, and report the stack as a bug",
  },
  unfinishedCopy: {
    severity: "warning",
    fix: "repeat that command, or delete these folders; otherwise the node does so within a day",
  },
  unknownDirectory: {
    severity: "warning",
    fix: "move it away if nobody needs it, and restart the node",
  },
  unknownObjects: {
    severity: "warning",
    fix:
      "delete that object unless a copy of this cluster needs it; the next leader looks again, " +
      "and names the next one (`balsa leader transfer`, or a restart of a single node)",
  },
  upkeepDelayed: {
    severity: "warning",
    fix: "remove that cause: the log grows until the node can delete and compact segments again",
  },
  voteWithheld: {
    severity: "critical",
    fix:
      "let that node run and reach the others: it may have the last copy of acknowledged " +
      "records (docs/guide/troubleshooting.md#a-node-withholds-its-vote)",
  },
} as const;

export type ProblemKind = keyof typeof PROBLEM_KINDS;

/**
 * A fault that needs an operator. It is computed from the current state, so it ends with its cause.
 */
export interface Problem {
  readonly kind: ProblemKind;
  readonly severity: "warning" | "critical";
  /** The place and the cause, in one line. */
  readonly what: string;
  /** What the operator can do, in one line. */
  readonly fix: string;
}

/** Returns a problem for each kind whose cause is defined. */
export function problemsOf(
  causes: Partial<Record<ProblemKind, string | undefined>>,
): readonly Problem[] {
  return Object.entries(causes).flatMap(([key, what]) => {
    const kind = key as ProblemKind;
    return what === undefined ? [] : { kind, what, ...PROBLEM_KINDS[kind] };
  });
}
