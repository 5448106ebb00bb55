import type { Mutant } from "../mutant.ts";

const COMMON = {
  source: "the rescue of Balsa 0.4.0, and its relatives",
  test: "test/backups/rescue/claims.simulated.test.ts",
};

/** Bugs in which a rescue, or the node after it, claims more than was kept. */
export const RESCUE_BUGS: readonly Mutant[] = [
  {
    ...COMMON,
    name: "rescue-keeps-corrupt-checkpoint",
    title: "a rescue does not repair the checkpoint at the start of the log",
    breaks: "No node can join the rescued one.",
    edits: [
      {
        file: "backups/rescue/log-rescue.ts",
        find: "repairCheckpoint(opened, beside)",
        replace: "repairCheckpoint(opened, [])",
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-counts-names",
    title: "a rescue counts a replaced disk for its node",
    breaks: "It says that nothing is lost, and lacks acknowledged records.",
    edits: [
      {
        file: "backups/rescue/evidence.ts",
        find: "known.diskId === disk?.diskId;",
        replace: "disk !== undefined;",
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-ignores-marks",
    title: "a rescue counts an old copy that another directory exposes",
    breaks: "It says that nothing is lost without a majority.",
    edits: [
      {
        file: "backups/rescue/evidence.ts",
        find: "stranger ?? oldCopy;",
        replace: "stranger;",
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-ignores-histories",
    title: "a rescue does not compare the committed entries of the copies",
    breaks: "The records of one history are dropped without a word.",
    edits: [
      {
        file: "backups/rescue/evidence.ts",
        find: "!== committed.term) return true;",
        replace: "!== committed.term) return false;",
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-ignores-conflict",
    title: "a rescue ignores a recorded conflict",
    breaks: "The operator does not learn of the other history.",
    edits: [
      {
        file: "backups/rescue/log-rescue.ts",
        find: "one.history?.hasConflict === true || ",
        replace: "",
      },
    ],
  },
  {
    ...COMMON,
    name: "cut-drops-uploads",
    title: "the cut of a rescue drops later uploads",
    breaks: "Records in the remote storage cannot be read.",
    edits: [
      {
        file: "statemachine/control.ts",
        find: "segment.lastIndex < cut.index ?",
        replace: "segment.lastIndex < -cut.index ?",
      },
    ],
  },
  {
    ...COMMON,
    name: "cut-drops-trims",
    title: "the cut of a rescue drops later trims",
    breaks: "Deleted records come back.",
    edits: [
      {
        file: "statemachine/control.ts",
        find: '"kept" },\n  snapshot:',
        replace: '"dropped" },\n  snapshot:',
      },
    ],
  },
  {
    ...COMMON,
    name: "cut-is-not-saved",
    test: "test/backups/rescue/interrupted-cut.simulated.test.ts",
    title: "a repeated rescue forgets what the interrupted one has cut",
    breaks: "Records in the remote storage cannot be read.",
    edits: [
      {
        file: "backups/rescue/cut.ts",
        find: "cut.last.index) === cut.last.term)",
        replace: "cut.last.index) !== 0)",
      },
    ],
  },
  {
    ...COMMON,
    name: "cut-skips-corrupt-creation",
    title: "a rescue lists the logs that follow a corrupt creation",
    breaks: "A log that nobody has deleted counts as deleted.",
    edits: [{ file: "backups/rescue/cut.ts", find: "unknown > 0 }", replace: "false }" }],
  },
  {
    ...COMMON,
    name: "remote-gap-is-silent",
    title: "a leader does not report records whose objects it does not know",
    breaks: "The check passes although records cannot be read.",
    edits: [
      {
        file: "features/remote-storage/remote-tier.ts",
        find: "if (range === undefined) return undefined;",
        replace: "if (range === undefined || this.#leads) return undefined;",
      },
    ],
  },
  {
    ...COMMON,
    name: "inherited-objects-not-listed",
    title: "a leader does not look for the objects of an earlier cluster",
    breaks: "The check passes although the old folder is gone.",
    edits: [
      {
        file: "features/remote-storage/remote-tier.ts",
        find: "this.#findInherited(store, segments);",
        replace: "this.#findInherited(store, []);",
      },
    ],
  },
  {
    source: "an old copy of a disk that shared the remote store with its cluster",
    test: "test/features/remote-storage/remote-fence.test.ts",
    name: "fence-not-raised",
    title: "a leader writes no fencing token",
    breaks: "An old copy deletes objects that the cluster needs.",
    edits: [
      {
        file: "features/remote-storage/remote-tier.ts",
        find: "await this.#fence(store).raise(index);",
        replace: "this.#fence(store);",
      },
    ],
  },
  {
    source: "an old copy of a disk that shared the remote store with its cluster",
    test: "test/features/remote-storage/remote-fence.test.ts",
    name: "later-object-ignored",
    title: "a leader overlooks an object from after the end of its log",
    breaks: "An old copy deletes objects that the cluster needs.",
    edits: [
      {
        file: "features/remote-storage/remote-tier.ts",
        find: "firstIndexOf(name) > state.appliedIndex",
        replace: "firstIndexOf(name) < 0",
      },
    ],
  },
  {
    source: "an old copy of a disk that shared the remote store with its cluster",
    test: "test/features/remote-storage/remote-fence.test.ts",
    name: "deleted-log-not-fenced",
    title: "the objects of a deleted log are erased despite a newer token",
    breaks: "An old copy deletes objects that the cluster needs.",
    edits: [
      {
        file: "node/named-logs/remote-eraser.ts",
        find: "if (token !== undefined)",
        replace: "if (token === id)",
      },
    ],
  },
  {
    source: "the remote storage of Balsa 0.4.0",
    test: "test/features/remote-storage/remote-copies.simulated.test.ts",
    name: "rotten-object-is-trusted",
    title: "all nodes check only the footer of an old object before they delete its segment",
    breaks: "The last intact copies of records are deleted.",
    edits: [
      {
        file: "features/remote-storage/remote-tier.ts",
        find: "READ_AGAIN_AFTER_MS = 600_000;",
        replace: "READ_AGAIN_AFTER_MS = Infinity;",
      },
    ],
  },
  {
    ...COMMON,
    name: "absent-store-is-silent",
    title: "a node without a store does not report its remote records",
    breaks: "The check passes although records cannot be read.",
    edits: [
      {
        file: "features/remote-storage/remote-tier.ts",
        find: 'rangesIn(partsOf(this.#context), "remote")',
        replace: 'rangesIn(partsOf(this.#context), "unknown")',
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-hides-outdated-settings",
    title: "a rescue does not say that a topic may get outdated settings",
    breaks: "A topic keeps records for longer than its operator believes.",
    edits: [
      {
        file: "backups/rescue/rescue.ts",
        find: "settingsWarnings(kept)",
        replace: "settingsWarnings([])",
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-spreads-old-retention",
    title: "a rescued topic takes the retention of an outdated partition",
    breaks: "Retention deletes records that the plan has promised.",
    edits: [
      {
        file: "backups/rescue/topic-settings.ts",
        find: "all.reduce(widestRetention)",
        replace: "all.slice(0, 1).reduce(widestRetention)",
      },
    ],
  },
  {
    ...COMMON,
    name: "rescue-calls-lost-log-deleted",
    title: "a rescue takes a log that the cluster has lost for deleted",
    breaks: "The plan says that no acknowledged record is lost.",
    edits: [
      {
        file: "backups/rescue/named-copies.ts",
        find: "displaced.includes(id)",
        replace: "displaced.includes(id, 1)",
      },
    ],
    test: "test/replica/guards/conflict.simulated.test.ts",
  },
  {
    source: "a copy of a cluster that shared the remote store with its original",
    test: "test/node/guards/store-owner.simulated.test.ts",
    name: "copy-owns-the-store",
    title: "a node counts as an owner of the store wherever it runs",
    breaks: "A copy of a cluster deletes the objects of its original.",
    edits: [
      {
        file: "storage/remote/owners.ts",
        find: "placeHash === this.#placeHash",
        replace: "placeHash !== own.place",
      },
    ],
  },
  {
    source: "a rescue that erased the intact records after a corrupt one",
    test: "test/backups/rescue/kept-entries.test.ts",
    name: "rescue-erases-what-it-cuts",
    title: "a rescue keeps no copy of the segments that it cuts",
    breaks: "The only copy of intact records is gone.",
    edits: [
      {
        file: "backups/rescue/kept-entries.ts",
        find: "lastIndex >= index",
        replace: "lastIndex < index",
      },
    ],
  },
];
