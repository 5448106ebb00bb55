import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { MemoryCgroup } from "./cgroup.ts";

/** What a process has needed. */
export interface Usage {
  /** The resident memory at its peak. The cgroup's own peak is no use: the page cache fills it. */
  readonly peakMiB: number;
  readonly cpuSeconds: number;
  readonly kills: number;
}

/** A process of Node in a memory cgroup of its own. */
export class LimitedProcess implements AsyncDisposable {
  /** Resolves with the exit code, or with the signal that has ended the process. */
  readonly ended: Promise<number | string>;
  output = "";
  readonly #cgroup: MemoryCgroup;
  readonly #child: ChildProcess;
  readonly #sampling: NodeJS.Timeout;
  #last = { peakMiB: 0, cpuSeconds: 0 };

  constructor(limitMiB: number, args: readonly string[]) {
    this.#cgroup = new MemoryCgroup(limitMiB);
    const [command = "", ...words] = this.#cgroup.around([process.execPath, ...args]);
    // The process gets none of the modules that other tests preload.
    const env = { ...process.env, NODE_OPTIONS: "" };
    this.#child = spawn(command, words, { env, stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on("data", (chunk: Buffer) => (this.output += chunk.toString()));
    }

    // A killed process leaves no figures, so they are sampled.
    this.#sampling = setInterval(() => this.#sample(), 50);
    this.ended = once(this.#child, "close").then(([code, signal]) => code ?? signal);
  }

  get usage(): Usage {
    this.#sample();
    return { ...this.#last, kills: this.#cgroup.kills };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#sampling);
    this.#child.kill("SIGKILL");
    await this.ended;
    this.#cgroup[Symbol.dispose]();
  }

  #sample(): void {
    const { exitCode, signalCode, pid } = this.#child;
    if (exitCode !== null || signalCode !== null) return;
    const [, peakKiB] = /^VmHWM:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
    // A process that is exiting has no memory any more.
    if (peakKiB === undefined) return;

    const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15);
    const cpuSeconds = (Number(user) + Number(system)) / 100;
    this.#last = { peakMiB: Math.round(Number(peakKiB) / 1024), cpuSeconds };
  }
}
