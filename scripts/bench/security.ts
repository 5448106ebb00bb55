import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster, type ProcessClusterOptions } from "#dist/chaos/process-cluster.js";
import { filesOf } from "#dist/chaos/process-config.js";
import { runBalsa } from "../support/cluster-commands.ts";
import type { BenchmarkName } from "./benchmarks.ts";
import { runLoad } from "./child.ts";
import type { Figure } from "./figure.ts";
import type { Load, Run } from "./load.ts";

/** A security feature that one of the two compared clusters has. */
interface Protection {
  readonly name: BenchmarkName;
  readonly title: string;
  readonly options: Pick<ProcessClusterOptions, "certificates" | "settings">;
  readonly load?: Pick<Load, "tls">;
}

interface Compared {
  readonly what: string;
  readonly load: Omit<Load, "seconds" | "recordsPerAppend" | "recordBytes">;
  readonly figures: readonly (Pick<Figure, "better" | "unit"> & {
    readonly what?: string;
    readonly key: "nodesCpuUs" | "p50Ms" | "recordsPerSecond";
  })[];
}

const RATE_AND_CPU: Compared["figures"] = [
  { key: "recordsPerSecond", unit: "/s", better: "higher" },
  { what: "CPU of three nodes", key: "nodesCpuUs", unit: "us", better: "lower" },
];
const SINGLE: Compared = {
  what: "one append at a time",
  load: { inFlight: 1 },
  figures: [{ what: "p50", key: "p50Ms", unit: "ms", better: "lower" }],
};
const MANY: Compared = {
  what: "1024 in flight",
  load: { inFlight: 1024 },
  figures: RATE_AND_CPU,
};
const OWN_ENTRIES: Compared = {
  what: "1024 in flight, each an entry",
  load: { inFlight: 1024, ownEntry: true },
  figures: RATE_AND_CPU,
};

/** Compares a cluster with TLS to one without. */
export async function measureTls(
  directory: string,
  seconds: number,
  rounds: number,
): Promise<readonly Figure[]> {
  const certificates = join(directory, "certs");
  await runBalsa("certs", "create", "n1", "n2", "n3", "--client", "admin", "--dir", certificates);
  const tls = filesOf(certificates, "admin");
  const protection: Protection = {
    name: "tls",
    title: "TLS",
    options: { certificates },
    load: { tls },
  };
  return measure(protection, [SINGLE, MANY], directory, seconds, rounds);
}

/** Compares a cluster that encrypts its records to one that does not. */
export async function measureEncryption(
  directory: string,
  seconds: number,
  rounds: number,
): Promise<readonly Figure[]> {
  mkdirSync(directory, { recursive: true });
  const file = join(directory, "keys");
  writeFileSync(file, randomBytes(32).toString("hex"));
  const settings = { "encryption.key.file": file };
  const protection: Protection = { name: "encryption", title: "encryption", options: { settings } };
  return measure(protection, [SINGLE, MANY, OWN_ENTRIES], directory, seconds, rounds);
}

/** Both clusters run, but only one of them has load at a time. */
async function measure(
  { name, title, options, load }: Protection,
  compared: readonly Compared[],
  directory: string,
  seconds: number,
  rounds: number,
): Promise<readonly Figure[]> {
  const secured = await ProcessCluster.create({
    directory: join(directory, "secured"),
    ...options,
  });
  const plain = await ProcessCluster.create({ directory: join(directory, "plain") });
  const clusters = [plain, secured];
  const runs = new Map<Compared, { readonly secured: Run; readonly plain: Run }[]>();
  try {
    for (const cluster of clusters) await cluster.startAll();
    for (let round = 0; round < rounds; round++) {
      for (const one of compared) {
        const common = { recordsPerAppend: 1, recordBytes: 100, seconds, ...one.load };
        const without = await runLoad(plain, common);
        const run = await runLoad(secured, { ...common, ...load });
        runs.set(one, [...(runs.get(one) ?? []), { secured: run, plain: without }]);
      }
    }
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.remove()));
  }
  return compared.flatMap((one) =>
    one.figures.map(({ what, key, unit, better }) => ({
      name,
      against: `without ${title}`,
      what: [title, one.what, ...(what === undefined ? [] : [what])].join(", "),
      unit,
      better,
      rounds: (runs.get(one) ?? []).map((round) => ({
        value: round.secured[key],
        against: round.plain[key],
      })),
    })),
  );
}
