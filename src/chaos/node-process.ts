import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, fstatSync, openSync, readSync } from "node:fs";
import type { NodeId } from "../common/brand.ts";
import { parseObject } from "../sim/campaign/trace-file.ts";
import { driverMs, type UnexpectedExit } from "./cluster.ts";
import type { Reaper } from "./reaper.ts";
import { Throttle } from "./throttle.ts";

/** An error message quotes at most this many of the last lines of a node. */
const QUOTED_LINES = 12;

export interface NodeCommand {
  /** The arguments of Node. */
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Whether the process gets its own group, so that a Ctrl-C reaches only the driver. */
  readonly detached: boolean;
}

export interface NodeExit extends UnexpectedExit {
  /** The exit code, or null if a signal ended the process. */
  readonly code: number | null;
}

/**
 * One process of a node, from its start to its end. It writes directly to its output file, so it
 * never waits for the driver. It keeps the driver alive only while the driver awaits its end.
 */
export class NodeProcess {
  isRunning = true;
  /** How the process ended, if the driver did not end it. */
  ownExit: NodeExit | undefined;
  readonly #outputPath: string;
  readonly #child: ChildProcess;
  readonly #ended: Promise<number | null>;
  /** All processes of a node share one output file. The lines of this one begin here. */
  readonly #firstByte: number;
  /** A chaos run asks for these after each fault, and the output may be long by then. */
  readonly #served = new Set<string>();
  #readTo: number;
  #isEnding = false;
  #isPaused = false;
  #share = 1;
  #throttle: Throttle | undefined;

  constructor(nodeId: NodeId, outputPath: string, command: NodeCommand, reaper: Reaper) {
    const { args, env, detached } = command;
    const output = openSync(outputPath, "a");
    this.#outputPath = outputPath;
    this.#firstByte = this.#readTo = fstatSync(output).size;
    try {
      this.#child = spawn(process.execPath, args, {
        detached,
        env,
        stdio: ["pipe", output, output],
      });
    } finally {
      closeSync(output);
    }
    this.#child.stdin?.on("error", () => {});
    this.#child.unref();
    reaper.watch(this.#child);
    this.#ended = new Promise((resolve) => {
      const over = (code: number | null, reason: string): void => {
        this.isRunning = false;
        // The system may give its number to another process.
        this.#throttle?.end();
        if (!this.#isEnding) this.ownExit = this.#describeExit(nodeId, code, reason);
        resolve(code);
      };
      this.#child.on("error", (error) => over(null, error.message));
      this.#child.once("exit", (code, signal) =>
        over(code, signal === null ? `exit code ${code}` : `killed by ${signal}`),
      );
    });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Whether the process runs, and the driver has not begun to end it. */
  get isUp(): boolean {
    return this.isRunning && !this.#isEnding;
  }

  /** Says why the process cannot answer a call, if it cannot. */
  get whySilent(): string | undefined {
    if (this.isUp) return this.#isPaused ? "paused" : undefined;
    return this.ownExit ? `down (${this.ownExit.how})` : "down";
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#schedule();
  }

  /** Gives the process this share of the time while it is not paused. */
  setShare(share: number): void {
    if (share === this.#share) return;
    this.#share = share;
    this.#schedule();
  }

  /** Resolves when the process has ended. A pause or a throttle ends, so that SIGTERM works. */
  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#isEnding = true;
    this.#child.kill(signal);
    if (signal === "SIGTERM") this.setPaused(false);
    await this.exitCode();
  }

  /** Resolves when the process has ended. */
  exitCode(): Promise<number | null> {
    this.#child.ref();
    return this.#ended;
  }

  /** Returns whether the node has announced that it serves at `address`. */
  serves(address: string): boolean {
    if (this.#served.has(address)) return true;
    const announcement = new RegExp(`"msg":"serves [^"]*${address}`);
    if (this.#lines().some((line) => announcement.test(line))) this.#served.add(address);
    return this.#served.has(address);
  }

  /** Returns the whole lines that were written since the last call. */
  newLines(): readonly string[] {
    const bytes = readFrom(this.#outputPath, this.#readTo);
    this.#readTo += bytes.lastIndexOf("\n") + 1;
    return linesOf(bytes);
  }

  #schedule(): void {
    this.#throttle?.end();
    this.#child.kill(this.#isPaused ? "SIGSTOP" : "SIGCONT");
    const { pid } = this;
    const isThrottled = pid !== undefined && this.isUp && !this.#isPaused && this.#share < 1;
    this.#throttle = isThrottled ? new Throttle(pid, this.#share) : undefined;
  }

  #lines(): readonly string[] {
    return linesOf(readFrom(this.#outputPath, this.#firstByte));
  }

  #describeExit(nodeId: NodeId, code: number | null, reason: string): NodeExit {
    const lines = this.#lines();
    const logged = lines.map((line) => parseObject(line));
    // A process may exit seconds after it has logged that it halts.
    const halted = logged.find((fields) => fields?.["event"] === "node.halted")?.["time"];
    const atMs = typeof halted === "number" ? halted - performance.timeOrigin : driverMs();
    const plain = lines.filter((_, at) => logged[at] === undefined);
    const text = plain.slice(-QUOTED_LINES).join("\n");
    return { nodeId, code, atMs, how: text === "" ? reason : `${reason}: ${text}` };
  }
}

function linesOf(bytes: Buffer): readonly string[] {
  return bytes.toString().split("\n").slice(0, -1);
}

function readFrom(path: string, position: number): Buffer {
  // A test may delete the directory while a node still runs.
  if (!existsSync(path)) return Buffer.alloc(0);
  const file = openSync(path, "r");
  try {
    const bytes = Buffer.alloc(Math.max(0, fstatSync(file).size - position));
    return bytes.subarray(0, readSync(file, bytes, 0, bytes.length, position));
  } finally {
    closeSync(file);
  }
}
