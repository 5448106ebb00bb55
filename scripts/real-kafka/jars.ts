import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { repositoryPath } from "../support/repository-path.ts";

const POM = repositoryPath("scripts/real-kafka/pom.xml");
export const CONNECT_POM: string = repositoryPath("scripts/real-kafka/connect-pom.xml");
const CACHE = repositoryPath("node_modules/.cache/balsa-kafka");

/**
 * Returns a directory whose folder `libs` has Kafka's jars. That is `KAFKA_HOME` if it is set.
 * Otherwise it is a cache, which the first call fills through Maven.
 * @throws Error that says what to install
 */
export function kafkaHome(env: NodeJS.ProcessEnv = process.env, pom = POM): string {
  if (spawnSync("java", ["-version"], { env }).status !== 0) {
    throw new Error("java is not on the PATH: get Java 25 or later");
  }
  if (env["KAFKA_HOME"] !== undefined) return env["KAFKA_HOME"];
  const home = join(
    CACHE,
    createHash("sha256").update(readFileSync(pom)).digest("hex").slice(0, 12),
  );
  if (!existsSync(home)) fetchJars(pom, home, env);
  return home;
}

/** The directory appears only when it is complete, so an interrupted download is repeated. */
function fetchJars(pom: string, home: string, env: NodeJS.ProcessEnv): void {
  mkdirSync(dirname(home), { recursive: true });
  const partial = mkdtempSync(`${home}.partial-`);
  try {
    console.error("Maven is fetching Kafka's jars. This happens once.");
    const copy = ["dependency:copy-dependencies", `-DoutputDirectory=${join(partial, "libs")}`];
    const goals = ["enforcer:enforce", ...copy];
    const words = ["--batch-mode", "--quiet", "--strict-checksums", "--file", pom, ...goals];
    const { status, error, stdout } = spawnSync("mvn", words, { env, encoding: "utf8" });
    if (error !== undefined) {
      throw new Error("mvn is not on the PATH: get Maven, or set KAFKA_HOME to a release of Kafka");
    }
    if (status !== 0) throw new Error(`Maven could not fetch Kafka's jars:\n${stdout.trimEnd()}`);
    // Another process may have filled the cache meanwhile.
    if (!existsSync(home)) renameSync(partial, home);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

/** @throws Error if `home` has no broker */
export function kafkaVersion(home: string): string {
  const libs = join(home, "libs");
  const jars = existsSync(libs) ? readdirSync(libs) : [];
  const [version] = jars.flatMap((jar) => /^kafka_[\d.]+-([\d.]+)\.jar$/.exec(jar)?.[1] ?? []);
  if (version !== undefined) return version;
  throw new Error(`${libs} has no jar of Kafka's broker: unset KAFKA_HOME, or set it to a release`);
}

/** Returns the class path of the broker, the Java client and the tools. */
export function kafkaClassPath(home: string): string {
  return join(home, "libs", "*");
}
