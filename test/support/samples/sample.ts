// A sample is data that a release has written, as a tar file that is compressed with Brotli.
// `npm run tool -- sample` makes one.
//
//   NAME/                  a cluster of `clustersOf`, `TOPICS`, or a program's folder
//     n1/ n2/ n3/          the data directories
//     store/ backups/      the remote storage and the backup folder
//     expected.json        what the release itself has read there
//   keys                   the encryption key
//   written.json           when the sample was written
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliDecompressSync } from "node:zlib";
import { onTestFinished } from "vitest";
import { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import type { ConfigOptions } from "../../../src/testing/chaos/process-config.ts";
import { runBalsa } from "../cluster-commands.ts";
import type { Contents, StoredMember } from "./contents.ts";
import { has, journaledLogs, type Release, RELEASES, type SampleCluster } from "./releases.ts";

/** The `expected.json` of a cluster. */
export interface ExpectedCluster {
  /** The contents of the data directories. */
  readonly killed: Contents;
  /** The contents at the time of the backup, which is older. */
  readonly backedUp?: Contents;
  readonly members?: readonly StoredMember[];
  /** When the jobs of `Reminders` are due, one for each round. */
  readonly dueTimes: readonly number[];
}

export function archiveOf({ commit }: Release): string {
  return fileURLToPath(new URL(`../../compatibility/samples/${commit}.tar.br`, import.meta.url));
}

/** Returns the configuration of a cluster of the sample in `folder`. */
export function configOf(release: Release, cluster: SampleCluster, folder: string): ConfigOptions {
  const remote = { "remote.storage.location": join(folder, cluster.name, "store") };
  const codec = has(release, "lz4") ? "lz4" : "deflate";
  const settings = {
    plain: {},
    compressed: { ...remote, "log.compression.type": codec },
    encrypted: { ...remote, "encryption.key.file": join(folder, "keys") },
  };
  return { http: cluster.http, kafka: has(release, "queues"), settings: settings[cluster.stored] };
}

/** Returns whether the last entries of the `journaledLogs` of n1 are only in a journal. */
export async function endsInJournals(nodes: ProcessCluster, release: Release): Promise<boolean> {
  const { dataDirectory } = nodes.node("n1");
  const lines = (await runBalsa("verify", dataDirectory)).split("\n");
  return journaledLogs(release).every((name) => {
    const start = name === "default" ? `${dataDirectory}: ok` : `(${name}): ok`;
    return lines.some((line) => line.includes(start) && line.includes("only in the journal"));
  });
}

/**
 * A copy of a release's sample, which is deleted after the test. Until then, the clocks of this
 * process and of the sample's nodes go on from the sample's time, so that nothing in it expires.
 */
export class Sample {
  readonly release: Release;
  readonly folder: string = mkdtempSync(join(tmpdir(), "balsa-sample-"));
  /** The wall clock when the sample was complete. A simulated node should start at this time. */
  readonly writtenMs: number;
  readonly #clockShiftMs: number;

  /** Unpacks the folder `part` of the sample. */
  constructor(commit: string, part: string) {
    this.release = RELEASES.find((one) => one.commit === commit) as Release;
    onTestFinished(() => rmSync(this.folder, { recursive: true, force: true }));
    const input = brotliDecompressSync(readFileSync(archiveOf(this.release)));
    execFileSync("tar", ["-xf", "-", "-C", this.folder, part, "keys", "written.json"], { input });

    this.writtenMs = this.json<{ timeMs: number }>("written.json").timeMs;
    const { now } = Date;
    this.#clockShiftMs = this.writtenMs - now();
    Date.now = () => now() + this.#clockShiftMs;
    onTestFinished(() => void (Date.now = now));
  }

  path(...parts: readonly string[]): string {
    return join(this.folder, ...parts);
  }

  json<T>(...parts: readonly string[]): T {
    return JSON.parse(readFileSync(this.path(...parts), "utf8")) as T;
  }

  /**
   * Configures the nodes of a cluster, and starts none. They get new addresses, so give these to
   * `admin.updateMember` before a restart. `name` is another folder for the data directories.
   */
  nodes(cluster: SampleCluster, name = cluster.name): Promise<ProcessCluster> {
    const clock = `const { now } = Date; Date.now = () => now() + ${this.#clockShiftMs};`;
    return ProcessCluster.create({
      ...configOf(this.release, cluster, this.folder),
      directory: this.path(name),
      size: cluster.size,
      nodeFlags: () => ["--import", `data:text/javascript,${encodeURIComponent(clock)}`],
    });
  }
}
