import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, delimiter, join } from "node:path";
import { repositoryPath } from "../support/repository-path.ts";
import { SHORT_RUN_FLAGS } from "../real-kafka/broker.ts";
import { CONNECT_POM, kafkaClassPath, kafkaHome, kafkaVersion } from "../real-kafka/jars.ts";
import type { Command } from "./program.ts";

/** A stock client. `programs/README.md` describes the modes. */
export interface Client {
  readonly version: string;
  readonly codecs: readonly string[];
  /** A shipper only writes, and may write a record twice. */
  readonly isShipper?: boolean;
  /** The features that the client lacks. "creation" means creating a topic on first use. */
  readonly lacks?: readonly ("idempotence" | "transactions" | "creation")[];
  produce(brokers: string, topic: string, mode: string): Command;
  consume(brokers: string, group: string, mode: string, topics: readonly string[]): Command;
  admin?(brokers: string, topic: string, group: string, timeMs: number): Command;
  /** Returns the command that runs a Java class from `programs`. Only Kafka's own client has it. */
  java?(mainClass: string, ...words: readonly string[]): Command;
}

const PROGRAMS = repositoryPath("scripts/kafka-clients/programs");
const CACHE = repositoryPath("node_modules/.cache/balsa-kafka-clients");
const CODECS = ["gzip", "snappy", "lz4", "zstd"];

/** Runs a step of an installation, and returns its output. */
function run(needs: string, [program = "", ...words]: readonly string[], cwd = CACHE): string {
  mkdirSync(cwd, { recursive: true });
  try {
    return execFileSync(program, words, { cwd, encoding: "utf8", stdio: "pipe" });
  } catch (cause) {
    throw new Error(`this client needs ${needs}: ${(cause as Error).message}`, { cause });
  }
}

/** Runs a slow step, unless it has succeeded with this content of the file. */
function whenChanged(path: string, step: () => unknown): void {
  const [copy, text] = [join(CACHE, basename(path)), readFileSync(path, "utf8")];
  if (existsSync(copy) && readFileSync(copy, "utf8") === text) return;
  step();
  writeFileSync(copy, text);
}

function versionIn(text: string, pattern: RegExp): string {
  return pattern.exec(text)?.slice(1).join(", ") ?? "of an unknown version";
}

function library(version: string, start: readonly string[], codecs = CODECS): Client {
  const command = (...words: readonly string[]): Command => ({ words: [...start, ...words] });
  return {
    version,
    codecs,
    produce: (brokers, topic, mode) => command(brokers, "produce", topic, mode),
    consume: (brokers, group, mode, topics) => command(brokers, "consume", group, mode, ...topics),
    admin: (brokers, topic, group, timeMs) => command(brokers, "admin", topic, group, `${timeMs}`),
  };
}

function kafkajs(): Client {
  const manifest = readFileSync(repositoryPath("node_modules/kafkajs/package.json"), "utf8");
  const { version } = JSON.parse(manifest) as { version: string };
  return library(version, [process.execPath, join(PROGRAMS, "kafkajs.mjs")], ["gzip"]);
}

const KCAT_MODES: Readonly<Record<string, readonly string[]>> = {
  idempotent: ["-X", "enable.idempotence=true"],
  transaction: ["-X", "transactional.id=probe"],
  partition: ["-p", "1"],
  large: ["-X", "message.max.bytes=20000000"],
  impatient: ["-X", "session.timeout.ms=6000", "-X", "heartbeat.interval.ms=1000"],
  ...Object.fromEntries(CODECS.map((codec) => [codec, ["-z", codec]])),
};

/** With these flags kcat prints records as the programs do. */
export const KCAT_FORMAT = ["-u", "-f", "record %t %o %s\\n"] as const;

function kcat(): Client {
  const said = run("kcat (on Debian: apt-get install kcat)", ["kcat", "-V"]);
  const start = (brokers: string, mode: string) => {
    // Without -E, kcat ends when it has lost a connection to each broker, even one after another.
    return ["kcat", "-E", "-b", brokers, ...(KCAT_MODES[mode] ?? [])];
  };
  const fromStart = ["-X", "auto.offset.reset=earliest"];
  return {
    version: versionIn(said, /Version (\S+) .*(librdkafka \S+)/),
    codecs: CODECS,
    produce: (brokers, topic, mode) => ({ words: [...start(brokers, mode), "-t", topic, "-P"] }),
    consume: (brokers, group, mode, topics) => ({
      words: [...start(brokers, mode), ...fromStart, ...KCAT_FORMAT, "-G", group, ...topics],
      needsSignal: true,
    }),
  };
}

function python(name: string, file: string): Client {
  const needs = "Python 3.15 with venv, and PyPI";
  const requirements = join(PROGRAMS, "requirements.txt");
  whenChanged(requirements, () => {
    run(needs, ["python3", "-m", "venv", "python"]);
    run(needs, ["python/bin/pip", "install", "--quiet", "--requirement", requirements]);
  });
  const version = versionIn(readFileSync(requirements, "utf8"), new RegExp(`${name}==(.*)`));
  return library(version, [join(CACHE, "python/bin/python"), "-u", join(PROGRAMS, file)]);
}

function java(): Client {
  const home = kafkaHome();
  const classPath = `${kafkaClassPath(home)}${delimiter}${join(CACHE, "java")}`;
  const compile = [
    "javac",
    ...SHORT_RUN_FLAGS.map((flag) => `-J${flag}`),
    "--release=25",
    "-cp",
    classPath,
    "-d",
    "java",
  ];
  for (const name of ["Probe", "Counts", "Tools"]) {
    const source = join(PROGRAMS, `${name}.java`);
    whenChanged(source, () => run("JDK 25", [...compile, source]));
  }
  const start = ["java", ...SHORT_RUN_FLAGS, "-cp", classPath];
  return {
    ...library(kafkaVersion(home), [...start, "Probe"]),
    java: (...words) => ({ words: [...start, ...words] }),
  };
}

/** Installs Kafka Connect if necessary, and returns the command of one of its workers. */
export function connectWorker(
  kind: "cli.ConnectDistributed" | "mirror.MirrorMaker",
  configPath: string,
): Command {
  const classPath = kafkaClassPath(kafkaHome(process.env, CONNECT_POM));
  const mainClass = `org.apache.kafka.connect.${kind}`;
  return {
    words: ["java", ...SHORT_RUN_FLAGS, "-cp", classPath, mainClass, configPath],
    needsSignal: true,
  };
}

function go(name: string, lacks: NonNullable<Client["lacks"]>): Client {
  const [source, program] = [join(PROGRAMS, "go"), join(CACHE, name)];
  run("Go 1.27 and its module proxy", ["go", "build", "-o", program, `./${name}`], source);
  const modules = readFileSync(join(source, "go.mod"), "utf8");
  return { ...library(versionIn(modules, new RegExp(`${name} v(\\S+)`)), [program]), lacks };
}

/** rsyslogd reads a file, so `cat` copies the input there. */
const RSYSLOG = `
  export FOLDER="$0/run"; rm -rf "$FOLDER"; mkdir "$FOLDER"
  exec 3<&0; cat <&3 >"$FOLDER/input" &
  exec "$0/usr/sbin/rsyslogd" -n -i NONE -f "$1" -M "$(echo "$0"/usr/lib/*/rsyslog)"`;

export interface Rsyslog {
  /** The folder that stands for the root of the file system. */
  readonly folder: string;
  /** The folder of the shared libraries, which has the modules in `rsyslog`. */
  readonly libraries: string;
  readonly version: string;
}

/** The packages are only unpacked, because installing them would start a service. */
export function unpackRsyslog(): Rsyslog {
  const folder = join(CACHE, "rsyslog");
  const needs = "Debian with its lists of packages (apt-get update)";
  const packages = ["rsyslog", "rsyslog-kafka", "libestr0", "libfastjson4"];
  if (!existsSync(join(folder, "usr/sbin/rsyslogd"))) {
    run(needs, ["apt-get", "download", ...packages], folder);
  }

  const files = readdirSync(folder).filter((file) => file.endsWith(".deb"));
  for (const file of files) run(needs, ["dpkg", "-x", file, "."], folder);
  const libraries = run(needs, ["sh", "-c", 'dirname "$PWD"/usr/lib/*/rsyslog'], folder).trim();
  return { folder, libraries, version: versionIn(files.join(" "), /rsyslog-kafka_([\d.]+)/) };
}

function rsyslog(): Client {
  const { folder, libraries, version } = unpackRsyslog();
  return {
    ...kcat(),
    version,
    isShipper: true,
    produce: (brokers, topic) => ({
      words: ["sh", "-c", RSYSLOG, folder, join(PROGRAMS, "rsyslog.conf")],
      env: { BROKERS: brokers, TOPIC: topic, LD_LIBRARY_PATH: libraries },
      needsSignal: true,
    }),
  };
}

/** Each function installs its client into a cache, if necessary. */
export const CLIENTS = {
  kcat,
  kafkajs,
  confluent: () => python("confluent-kafka", "confluent.py"),
  "kafka-python": () => python("kafka-python", "kafka_python.py"),
  java,
  "franz-go": () => go("franz-go", ["creation"]),
  sarama: () => go("sarama", ["idempotence"]),
  "kafka-go": () => go("kafka-go", ["idempotence", "transactions", "creation"]),
  rsyslog,
} as const satisfies Record<string, () => Client>;
