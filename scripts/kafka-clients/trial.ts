import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Brokers, createTopic } from "./brokers.ts";
import { type Client, KCAT_FORMAT } from "./clients.ts";
import { type Command, Program, type Seen, waitFor } from "./program.ts";

/** One answer of a client. */
export interface Finding {
  readonly question: string;
  readonly answer: string;
  /** Whether the answer is what Balsa promises. */
  readonly isRight: boolean;
  /** A figure that differs from run to run. */
  readonly remark?: string;
}

export type Probe = (trial: Trial) => Promise<readonly Finding[]>;

export function works(question: string, remark?: string): Finding {
  return { question, answer: "works", isRight: true, ...(remark !== undefined && { remark }) };
}

export function expected(question: string, answer: string, right: string): Finding {
  return { question, answer, isRight: answer === right };
}

/** Creates a temporary directory, which is deleted at the exit, also of an interrupted run. */
export function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "balsa-kafka-clients-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

export function check(condition: boolean, fault: string): void {
  if (!condition) throw new Error(fault);
}

/** One run of a probe with one client. It owns the programs that the probe starts. */
export class Trial {
  readonly brokers: Brokers;
  readonly client: Client;
  /** The name of the trial's group, and the beginning of the names of its topics. */
  readonly name: string;
  readonly #programs: Program[] = [];
  #directory: string | undefined;

  constructor(brokers: Brokers, client: Client, name: string) {
    this.brokers = brokers;
    this.client = client;
    this.name = name;
  }

  get list(): string {
    return this.brokers.addresses.join(",");
  }

  /** A directory for the files of the trial's programs. */
  get directory(): string {
    this.#directory ??= newDirectory();
    return this.#directory;
  }

  /** Runs the probe. If it throws, the only finding has the last words of the programs. */
  async run(probe: Probe): Promise<readonly Finding[]> {
    try {
      return await probe(this);
    } catch (error) {
      const { message, cause } = error as Error;
      const said = this.#programs.slice(-3).map((program) => program.describe());
      const remark = [cause instanceof Error ? cause.message : "", ...said].join("\n  ");
      return [{ question: probe.name, answer: message, isRight: false, remark }];
    } finally {
      for (const program of this.#programs) program.signal("SIGKILL");
    }
  }

  async topic(
    suffix = "",
    settings?: Readonly<Record<string, string>>,
    partitions = 1,
  ): Promise<string> {
    await createTopic(this.brokers, `${this.name}${suffix}`, settings, partitions);
    return `${this.name}${suffix}`;
  }

  start(command: Command): Program {
    const program = new Program(command);
    this.#programs.push(program);
    return program;
  }

  producer(topic: string, mode: string): Program {
    return this.start(this.client.produce(this.list, topic, mode));
  }

  consumer(mode: string, ...topics: readonly string[]): Program {
    return this.start(this.client.consume(this.list, this.name, mode, topics));
  }

  /** Writes lines of the form `VALUE` or `KEY:VALUE` with kcat. `KEY:` is a tombstone. */
  async write(topic: string, lines: readonly string[], partition = 0): Promise<void> {
    const where = ["-t", topic, "-p", `${partition}`];
    await this.#kcat(["-P", ...where, "-K", ":", "-Z", "-X", "enable.idempotence=true"], lines);
  }

  /** Reads a whole topic with kcat, which gives up if its first broker knows no leader. */
  async read(topic: string): Promise<readonly Seen[]> {
    const flags = ["-C", "-t", topic, "-e", ...KCAT_FORMAT];
    return (await waitFor(`a read of ${topic}`, () => this.#kcat(flags, []))).records;
  }

  async #kcat(flags: readonly string[], lines: readonly string[]): Promise<Program> {
    const kcat = new Program({ words: ["kcat", "-b", this.list, ...flags] });
    try {
      kcat.write(lines);
      await kcat.stop();
    } finally {
      kcat.signal("SIGKILL");
    }
    check(kcat.errors.length === 0, kcat.describe());
    return kcat;
  }
}
