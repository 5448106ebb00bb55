import { CLIENT_FAULTS } from "./client-faults.ts";
import { CORRUPTION_FAULTS, SNAPSHOT_CORRUPTION } from "./corruption-faults.ts";
import { DISK_FAULTS, FULL_DISK_FAULTS, LATE_SYNC, STUCK_DISK_FAULTS } from "./disk-faults.ts";
import { FORGETTING_FAULTS, OLD_BACKUP } from "./forgetful-disks.ts";
import { LOG_FAULTS } from "./log-faults.ts";
import {
  MAINTENANCE_FAULTS,
  POWER_LOSS_AFTER_INSTALLATION,
  REMOTE_STORE_FAULTS,
  SNAPSHOT_AGAIN,
} from "./maintenance-faults.ts";
import { MEMBER_CHANGES } from "./member-changes.ts";
import type { FaultKind } from "./nemesis.ts";
import { NETWORK_FAULTS } from "./network-faults.ts";
import { CLOCK_FAULTS, CRASH_POINT_FAULTS, PROCESS_FAULTS, TRANSFERS } from "./process-faults.ts";
import { OLD_DENIAL } from "./stale-answer.ts";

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
];

/** What a simulated cluster may use besides appends and reads. */
export const FEATURES = [
  "members",
  "names",
  "compaction",
  "compression",
  "encryption",
  "remote storage",
  "logs",
] as const;
export type Feature = (typeof FEATURES)[number];

/** Kinds of faults, and the features of the cluster that meets them. */
export interface Mix {
  readonly kinds: readonly FaultKind[];
  readonly features?: readonly Feature[];
  /** Each seed has another combination of these. */
  readonly drawn?: readonly Feature[];
}

/** Sets of faults by name: `--faults` takes one of these, or single kinds. */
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
  /** A disk loses data, among all faults of processes and links. */
  forgetting: { kinds: [...FORGETTING_FAULTS, ...PROCESSES, ...NETWORK_FAULTS] },
  damage: { kinds: [...PROCESS_FAULTS, ...CORRUPTION_FAULTS, ...SNAPSHOT_CORRUPTION] },
  /** With log maintenance in every simulation, and nodes that lose or miss parts of the log. */
  life: { kinds: [...MAINTENANCE_FAULTS, ...PROCESSES, ...NETWORK_FAULTS] },
  all: { kinds: ALL },
  /** As `all`, on nodes that keep cold files compressed. */
  compressed: { kinds: ALL, features: ["compression"] },
  /** As `all`, on nodes that encrypt the records, and get a new key meanwhile. */
  encrypted: { kinds: ALL, features: ["encryption"] },
  /** As `all`, on nodes that move old segments to a remote store, which fails as well. */
  remote: { kinds: [...REMOTE_STORE_FAULTS, ...ALL], features: ["remote storage"] },
  /** As `all`, with programs that crash and continue under a name, and a group of readers. */
  names: { kinds: ALL, features: ["names"] },
  /** Programs, their links and their addresses fail, among the faults of processes. */
  clients: { kinds: [...CLIENT_FAULTS, ...PROCESS_FAULTS], features: ["names"] },
  /** Leaderships are handed over among every fault that a cluster must survive. */
  transfers: { kinds: [...TRANSFERS, ...DEFAULT_MIX] },
  /** Nodes are added, promoted, removed and replaced among every fault. */
  members: { kinds: [...MEMBER_CHANGES, ...TRANSFERS, ...ALL], features: ["members"] },
  /** Clocks are wrong by days and years while leaders change and segments are deleted. */
  clocks: { kinds: [...CLOCK_FAULTS, ...PROCESS_FAULTS, ...NETWORK_FAULTS, ...MAINTENANCE_FAULTS] },
  /** Each seed draws a combination of the features, and has the faults of all of them. */
  everything: { kinds: EVERY_KIND, drawn: FEATURES },
  /** As `everything`, with the default log alone. */
  "one-log": { kinds: EVERY_KIND, drawn: FEATURES.filter((feature) => feature !== "logs") },
  /** Named logs are created, used and deleted among every fault. Mostly the members change, too. */
  logs: {
    kinds: [...LOG_FAULTS, ...MEMBER_CHANGES, ...TRANSFERS, ...ALL],
    features: ["logs"],
    drawn: ["members"],
  },
  /** Faults for one rare case each, which random faults hardly ever reach. */
  aimed: { kinds: [LATE_SYNC, OLD_DENIAL, SNAPSHOT_AGAIN, POWER_LOSS_AFTER_INSTALLATION] },
} as const satisfies Readonly<Record<string, Mix>>;

type FaultMix = keyof typeof FAULT_MIXES;

export const FAULT_KINDS: readonly FaultKind[] = [...EVERY_KIND, ...FAULT_MIXES.aimed.kinds];

/**
 * Parses the name of a mix, or names of kinds separated by commas.
 * @throws Error with all known names if one is unknown
 */
export function parseMix(text: string): Mix {
  if (Object.hasOwn(FAULT_MIXES, text)) return FAULT_MIXES[text as FaultMix];
  const kinds = text.split(",").map((name) => {
    const kind = FAULT_KINDS.find((known) => known.name === name.trim());
    if (kind === undefined)
      throw new Error(
        `no fault or mix is called "${name}"; mixes: ${Object.keys(FAULT_MIXES).join(", ")}; ` +
          `kinds: ${FAULT_KINDS.map((known) => known.name).join(", ")}`,
      );
    return kind;
  });
  const features: Feature[] = [];
  if (kinds.some(({ changesMembers }) => changesMembers === true)) features.push("members");
  if (kinds.some(({ logs }) => logs === true)) features.push("logs");
  return { kinds, features };
}
