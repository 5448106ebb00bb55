import { readFileSync } from "node:fs";

export interface Release {
  readonly commit: string;
  readonly name: string;
  readonly clusterVersion: number;
}

/** The releases, oldest first. Each has a sample in `test/compatibility/samples`. */
export const RELEASES: readonly Release[] = [
  { commit: "da35ebd", name: "0.1.0", clusterVersion: 1 },
  { commit: "58ebfe4e", name: "0.1.0", clusterVersion: 5 },
  { commit: "daa994e0", name: "0.1.0", clusterVersion: 7 },
  { commit: "727ea1a4", name: "0.2.0", clusterVersion: 8 },
  { commit: "1a9a60fe", name: "0.3.0", clusterVersion: 9 },
  { commit: "50c5a4a1", name: "0.4.0", clusterVersion: 10 },
  { commit: "9aa2f0c4", name: "0.5.0", clusterVersion: 11 },
  { commit: "2fdcd24d", name: "0.6.0", clusterVersion: 11 },
  { commit: "bdace309", name: "0.7.0", clusterVersion: 12 },
  { commit: "205b0aab", name: "0.8.0", clusterVersion: 12 },
  { commit: "1333caec", name: "0.9.0", clusterVersion: 13 },
  { commit: "965dfad4", name: "0.10.0", clusterVersion: 13 },
  { commit: "060957ad", name: "0.11.0", clusterVersion: 13 },
  { commit: "1204edf9", name: "0.12.0", clusterVersion: 14 },
  { commit: "5223b25c", name: "0.13.0", clusterVersion: 15 },
];

const CHANGELOG = readFileSync(new URL("../../../CHANGELOG.md", import.meta.url), "utf8");
/** The changelog begins with this build: either a release's name, or "Unreleased". */
const [, THIS_BUILD] = /^## ([^:\s]+)/m.exec(CHANGELOG) ?? [];

/** The release from which users upgrade to this build. */
export const LAST_RELEASE = RELEASES.findLast(({ name }) => name !== THIS_BUILD) as Release;

/** The first release whose sample has each feature. */
const FIRST_WITH = {
  journal: "58ebfe4e",
  backups: "58ebfe4e",
  members: "58ebfe4e",
  names: "58ebfe4e",
  logs: "daa994e0",
  queues: "727ea1a4",
  partitions: "1a9a60fe",
  partitionZero: "50c5a4a1",
  embeddedState: "50c5a4a1",
  divergedState: "2fdcd24d",
  open: "205b0aab",
  copiedLogs: "1204edf9",
  lz4: "1204edf9",
} as const;

export function has(release: Release, feature: keyof typeof FIRST_WITH): boolean {
  const placeOf = (wanted: string) => RELEASES.findIndex(({ commit }) => commit === wanted);
  return placeOf(release.commit) >= placeOf(FIRST_WITH[feature]);
}

/** Returns whether the sample has the parts `topics` and `marked`. */
export function hasWholeTopics({ clusterVersion }: Release): boolean {
  return clusterVersion >= 15;
}

/** A cluster in a sample. Its nodes were killed. */
export interface SampleCluster {
  /** The cluster's folder in the sample. */
  readonly name: string;
  readonly size: number;
  /** What has happened to the default log. A compacted log cannot use the remote storage. */
  readonly kind: "compacted" | "remote" | "trimmed";
  /** Encrypted records do not compress, so a cluster has only one of the two. */
  readonly stored: "plain" | "compressed" | "encrypted";
  readonly http?: true;
}

/** Returns the clusters in the sample of a release. The first one has three nodes. */
export function clustersOf(release: Release): readonly SampleCluster[] {
  const cluster = (size: number, kind: SampleCluster["kind"], stored: SampleCluster["stored"]) => {
    return { name: `${kind}-${stored}`, size, kind, stored };
  };
  if (release.clusterVersion === 1) {
    return [cluster(3, "compacted", "plain"), cluster(1, "trimmed", "plain")];
  }

  const both = [cluster(3, "compacted", "compressed"), cluster(1, "remote", "encrypted")];
  // Later releases have the other two combinations in named logs.
  if (has(release, "logs")) return both;
  return [...both, cluster(1, "compacted", "encrypted"), cluster(1, "remote", "compressed")];
}

/** Returns the logs whose last records are only in a journal of the sample's nodes. */
export function journaledLogs(release: Release): readonly string[] {
  return has(release, "logs") ? ["default", "renewed"] : ["default"];
}
