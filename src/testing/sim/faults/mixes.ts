import type { FaultName } from "../observations/fault-kinds.ts";
import type { FaultPattern } from "../observations/round-record.ts";
import { CLIENT_FAULTS } from "./client-faults.ts";
import {
  CORRUPTION_FAULTS,
  CORRUPTION_BESIDE_LAGGARD,
  CORRUPTION_BESIDE_NEW_DISK,
  SNAPSHOT_CORRUPTION,
} from "./corruption-faults.ts";
import { DISK_FAULTS, FULL_DISK_FAULTS, LATE_SYNC, STUCK_DISK_FAULTS } from "./disk-faults.ts";
import { ANY_COPY, FORGETTING_FAULTS, OLD_BACKUP, OLDER_START } from "./forgetful-disks.ts";
import { JOURNAL_CORRUPTION, JOURNAL_FAULTS } from "./journal-faults.ts";
import { KEY_INDEX_FAULTS } from "./key-index-faults.ts";
import { LOG_FAULTS } from "./log-faults.ts";
import {
  MAINTENANCE_FAULTS,
  POWER_LOSS_AFTER_INSTALLATION,
  REMOTE_STORE_FAULTS,
  SNAPSHOT_AGAIN,
} from "./maintenance-faults.ts";
import { MAJORITY_SET_BACK } from "./majority-set-back.ts";
import { MEMBER_CHANGES } from "./member-changes.ts";
import type { FaultKind } from "./nemesis.ts";
import { NETWORK_FAULTS } from "./network-faults.ts";
import { OVERLOAD_TRIGGERS, THROTTLE } from "./overload-faults.ts";
import { PERMANENT_FAULTS } from "./permanent-faults.ts";
import { CLOCK_FAULTS, CRASH_POINT_FAULTS, PROCESS_FAULTS, TRANSFERS } from "./process-faults.ts";
import { ROUND_FAULTS } from "./round-faults.ts";
import { STALE_REPAIR_ANSWER } from "./stale-answer.ts";

const PROCESSES = [...PROCESS_FAULTS, ...CRASH_POINT_FAULTS];
const DISKS = [...DISK_FAULTS, ...FULL_DISK_FAULTS, ...STUCK_DISK_FAULTS];
const SAME_DISKS = [...PROCESSES, ...NETWORK_FAULTS, ...DISKS];
const DEFAULT_MIX = [
  ...SAME_DISKS,
  OLD_BACKUP,
  ...FORGETTING_FAULTS,
  ...MAINTENANCE_FAULTS,
  ...CLIENT_FAULTS,
];
const ALL = [...DEFAULT_MIX, ...CORRUPTION_FAULTS, ...SNAPSHOT_CORRUPTION];
const EVERY_KIND = [
  ...ALL,
  ...TRANSFERS,
  ...MEMBER_CHANGES,
  ...CLOCK_FAULTS,
  ...REMOTE_STORE_FAULTS,
  ...LOG_FAULTS,
  ...KEY_INDEX_FAULTS,
  ...JOURNAL_FAULTS,
];

/** The faults that all nodes can have at once without data loss. */
const SHAREABLE = [
  ...ROUND_FAULTS,
  ...without(SAME_DISKS, "restart", "crash-in-first-start", "lasting-cut", "lasting-stuck-disk"),
  ...without(CLOCK_FAULTS, "clock-years-ahead"),
  ...JOURNAL_FAULTS.filter((kind) => !JOURNAL_CORRUPTION.includes(kind)),
  ...REMOTE_STORE_FAULTS,
  ...KEY_INDEX_FAULTS,
  LATE_SYNC,
  THROTTLE,
];
const REPEATABLE = [
  // Clocks that jump back and forth are meant to be followed later each time.
  ...without([...SHAREABLE, ...CLOCK_FAULTS], "all-clocks-wrong"),
  ...TRANSFERS,
  ...without(MAINTENANCE_FAULTS, "wipe"),
  ...CORRUPTION_FAULTS,
  ...SNAPSHOT_CORRUPTION,
  ...JOURNAL_CORRUPTION,
];
const ROUND_FEATURES = ["compaction", "remote storage", "logs", "key index"] as const;

function without(kinds: readonly FaultKind[], ...names: FaultName[]): readonly FaultKind[] {
  return kinds.filter(({ name }) => !names.includes(name));
}

/**
 * The features that a simulated cluster may use besides appends and reads. They are drawn in this
 * order, so a new one goes last, where it leaves the others of each seed unchanged.
 */
export const FEATURES = [
  "members",
  "names",
  "compaction",
  "compression",
  "encryption",
  "remote storage",
  "logs",
  "queues",
  "key index",
  "kafka",
  "small limits",
  "conditions",
] as const;
export type Feature = (typeof FEATURES)[number];

/** A set of fault kinds, with the features of the cluster that they are injected into. */
export interface Mix {
  readonly kinds: readonly FaultKind[];
  readonly features?: readonly Feature[];
  /** The features of which each seed draws its own combination. */
  readonly drawn?: readonly Feature[];
  /**
   * The probability that a run has a topic with several partitions. It does not apply to runs with
   * the feature `logs`, which never have such a topic.
   */
  readonly partitionsShare?: number;
  /**
   * If true, only a few clients run, and most runs have one large segment. Such runs are cheap, and
   * no checkpoint hides the old entries from a node that starts.
   */
  readonly isLight?: true;
  /** If true, an operator switches the log between compaction and remote storage. */
  readonly switchesPolicy?: true;
  /** If true, clients use the keys of a compacted topic. */
  readonly hasKeyedTopic?: true;
  /** If true, segments end after few records, windows of time are short, and both change. */
  readonly countsRecords?: true;
  /** The nodes compress with lz4 in place of deflate. */
  readonly usesLz4?: true;
  /** If set, each run has one of the kinds in this pattern, and no random faults. */
  readonly pattern?: FaultPattern;
}

/** The named mixes of faults. `--faults` takes one of these names, or a list of single kinds. */
export const FAULT_MIXES = {
  /** Every fault that a cluster must survive without help. */
  default: { kinds: DEFAULT_MIX },
  /** Every disk keeps its data, so no node ever goes back to an older term or vote. */
  "same-disks": { kinds: SAME_DISKS },
  none: { kinds: [] },
  process: { kinds: PROCESSES },
  network: { kinds: NETWORK_FAULTS },
  disk: { kinds: [...DISKS, ...PROCESSES] },
  "full-disk": { kinds: FULL_DISK_FAULTS },
  "stuck-disk": { kinds: STUCK_DISK_FAULTS },
  /** A disk loses data while all process and network faults occur. */
  forgetting: { kinds: [...FORGETTING_FAULTS, ...PROCESSES, ...NETWORK_FAULTS] },
  damage: { kinds: [...PROCESS_FAULTS, ...CORRUPTION_FAULTS, ...SNAPSHOT_CORRUPTION] },
  /** Entries are corrupted while all nodes are down, and the members change in between. */
  outages: {
    kinds: [
      { ...CORRUPTION_BESIDE_LAGGARD, weight: 20 },
      CORRUPTION_BESIDE_NEW_DISK,
      ...MEMBER_CHANGES,
    ],
    features: ["members"],
    isLight: true,
  },
  /** A disk is set back to a copy whose age all other voters must notice. */
  restores: { kinds: [OLDER_START], isLight: true },
  /** A majority of the disks is set back to copies from the same term, and nothing may be lost. */
  copies: { kinds: [MAJORITY_SET_BACK], drawn: ["logs"], isLight: true },
  /**
   * A disk is set back to any copy, so that the history may fork. Only `committed-kept`,
   * `old-copies` and `exceptions` check such a run.
   */
  forks: { kinds: [ANY_COPY], isLight: true },
  /** Every simulation has log maintenance, and nodes lose or miss parts of the log. */
  life: { kinds: [...MAINTENANCE_FAULTS, ...PROCESSES, ...NETWORK_FAULTS] },
  all: { kinds: ALL },
  /** The faults of `all`, on nodes that keep cold files compressed. */
  compressed: { kinds: ALL, features: ["compression"] },
  /** This is like the mix above, but its files are compressed with lz4. */
  lz4: { kinds: ALL, features: ["compression"], usesLz4: true },
  /** The faults of `all`, on nodes that encrypt their records and get a new key during the run. */
  encrypted: { kinds: ALL, features: ["encryption"] },
  /**
   * The faults of `all`, on nodes that move old segments to a remote store, which fails as well.
   */
  remote: { kinds: [...REMOTE_STORE_FAULTS, ...ALL], features: ["remote storage"] },
  /**
   * The log changes from compaction to remote storage and back. It has no other writers than the
   * operator, and no consumers.
   */
  policies: {
    kinds: [...REMOTE_STORE_FAULTS, ...PROCESSES, ...NETWORK_FAULTS],
    switchesPolicy: true,
  },
  /** The faults of `all`, on a log with `segment.records` and `compaction.window.ms`. */
  segments: { kinds: ALL, features: ["compaction"], countsRecords: true },
  /**
   * The faults of `all`, with named producers that crash and continue, and with consumer groups.
   */
  names: { kinds: ALL, features: ["names"] },
  /** The faults of `all`, while clients read histories. Logs that are compacted have no index. */
  "key-index": {
    kinds: [...KEY_INDEX_FAULTS, ...REMOTE_STORE_FAULTS, ...ALL],
    features: ["key index"],
    drawn: ["compression", "encryption", "remote storage"],
  },
  /**
   * One producer has many conditional appends in flight, on a log with a key index or compaction.
   */
  conditions: {
    kinds: [...KEY_INDEX_FAULTS, ...TRANSFERS, ...DEFAULT_MIX],
    features: ["conditions", "key index"],
    drawn: ["compaction", "encryption"],
  },
  /** Clients use the keys of a topic with three partitions, whose compactions drop tombstones. */
  "topic-keys": {
    kinds: [...CLIENT_FAULTS, ...TRANSFERS, ...SAME_DISKS, ...MAINTENANCE_FAULTS],
    features: ["compaction"],
    hasKeyedTopic: true,
  },
  /** Programs, their links and their addresses fail, in addition to the process faults. */
  clients: { kinds: [...CLIENT_FAULTS, ...PROCESS_FAULTS], features: ["names"] },
  /** Leadership is transferred while the faults of `default` occur. */
  transfers: { kinds: [...TRANSFERS, ...DEFAULT_MIX] },
  /** Nodes are added, promoted, removed and replaced while the faults of `all` occur. */
  members: { kinds: [...MEMBER_CHANGES, ...TRANSFERS, ...ALL], features: ["members"] },
  /** Clocks are wrong by days and years while leaders change and segments are deleted. */
  clocks: { kinds: [...CLOCK_FAULTS, ...PROCESS_FAULTS, ...NETWORK_FAULTS, ...MAINTENANCE_FAULTS] },
  /** Each seed draws a combination of the features, and has the faults of all of them. */
  everything: { kinds: EVERY_KIND, drawn: FEATURES },
  /** Like `everything`, but without named logs. */
  "one-log": { kinds: EVERY_KIND, drawn: FEATURES.filter((feature) => feature !== "logs") },
  /**
   * Named logs are created, used and deleted while the faults of `all` occur. In most runs the
   * members change too. Each log is checked as if it were the only one. A deleted log has no files,
   * so only its trace is checked. Trims, timestamps, limits and the timing of elections are checked
   * in the default log alone.
   */
  logs: {
    kinds: [...LOG_FAULTS, ...MEMBER_CHANGES, ...TRANSFERS, ...ALL],
    features: ["logs"],
    drawn: ["members"],
  },
  /** Several logs share a journal that fills up, is corrupted, and is replayed after crashes. */
  journal: { kinds: [...JOURNAL_FAULTS, ...JOURNAL_CORRUPTION, ...PROCESSES], features: ["logs"] },
  /**
   * Workers do the jobs of a queue while they fail, and while leaders fail and hand over. The mix
   * leaves out a restored source, the budget of open jobs, and delays or rates across a jump of a
   * clock.
   */
  queues: {
    kinds: [...CLIENT_FAULTS, ...TRANSFERS, ...PROCESSES, ...NETWORK_FAULTS, ...MAINTENANCE_FAULTS],
    features: ["queues"],
    drawn: ["compaction", "encryption", "logs"],
  },
  /**
   * Kafka clients work while they fail, and while leaders and coordinators fail and hand over. The
   * mix leaves out compression, groups with several topics, and batches that are sent again in a
   * new epoch.
   *
   * Kafka's writes and reads know a topic only by its name, so the port cannot keep the promise
   * `own-log`. The simulator therefore sends no such request to a node that might mistake the topic
   * for another log of the same name.
   */
  kafka: {
    kinds: [...CLIENT_FAULTS, ...TRANSFERS, ...SAME_DISKS, ...MAINTENANCE_FAULTS],
    features: ["kafka"],
    partitionsShare: 0.5,
    drawn: ["compaction", "encryption", "logs"],
  },
  /**
   * Random faults that destroy no disk are followed by one permanent fault. Under it, Balsa's
   * clients have their default options.
   */
  lasting: {
    kinds: [...SAME_DISKS, ...TRANSFERS, ...PERMANENT_FAULTS],
    features: ["small limits"],
    drawn: ["compaction", "encryption", "remote storage", "logs", "queues", "key index", "kafka"],
  },
  /**
   * Nodes with limited CPU serve a steady load on many logs, and must recover from one disturbance.
   * The costs are not real: each message, file call, timer and step takes a fixed time.
   */
  overload: { kinds: OVERLOAD_TRIGGERS, features: ["logs"] },
  /** One fault hits all nodes at once. Only the elections of the default log are measured. */
  shared: { kinds: SHAREABLE, pattern: "shared", drawn: ROUND_FEATURES },
  /**
   * One fault hits the same node again and again, and the cluster recovers in between. Only the
   * recoveries of the default log are measured.
   */
  repeated: { kinds: REPEATABLE, pattern: "repeated", drawn: ROUND_FEATURES },
  /** Each of these faults targets one rare case that random faults hardly ever reach. */
  aimed: { kinds: [LATE_SYNC, STALE_REPAIR_ANSWER, SNAPSHOT_AGAIN, POWER_LOSS_AFTER_INSTALLATION] },
} as const satisfies Readonly<Record<string, Mix>>;

type FaultMix = keyof typeof FAULT_MIXES;

export const FAULT_KINDS: readonly FaultKind[] = [
  ...EVERY_KIND,
  ANY_COPY,
  MAJORITY_SET_BACK,
  CORRUPTION_BESIDE_NEW_DISK,
  THROTTLE,
  ...PERMANENT_FAULTS,
  ...OVERLOAD_TRIGGERS,
  ...FAULT_MIXES.aimed.kinds,
];

/**
 * Parses the name of a mix, or names of kinds separated by commas. The kinds may follow a pattern,
 * as in `shared:pause,stall`.
 * @throws Error with all known names if one is unknown
 */
export function parseMix(text: string): Mix {
  if (Object.hasOwn(FAULT_MIXES, text)) return FAULT_MIXES[text as FaultMix];

  const pattern = (["shared", "repeated"] as const).find((one) => text.startsWith(`${one}:`));
  const allowed = pattern === undefined ? FAULT_KINDS : FAULT_MIXES[pattern].kinds;
  const names = pattern === undefined ? text : text.slice(pattern.length + 1);
  const kinds = names.split(",").map((name) => {
    const kind = allowed.find((known) => known.name === name.trim());
    if (kind === undefined) {
      throw new Error(
        `no fault or mix is called "${name}"; mixes: ${Object.keys(FAULT_MIXES).join(", ")}; ` +
          `kinds: ${allowed.map((known) => known.name).join(", ")}`,
      );
    }
    return kind;
  });

  const features: Feature[] = [];
  if (kinds.some(({ changesMembers }) => changesMembers === true)) features.push("members");
  if (kinds.some(({ logs, trigger }) => logs === true || trigger === true)) features.push("logs");
  if (kinds.some(({ remoteStorage }) => remoteStorage === true)) features.push("remote storage");
  if (kinds.some(({ backlog }) => backlog === true)) features.push("queues");
  if (kinds.some(({ keyIndex }) => keyIndex === true)) features.push("key index");
  if (kinds.some(({ permanent }) => permanent === true)) features.push("small limits");
  return { kinds, features, ...(pattern && { pattern }) };
}
