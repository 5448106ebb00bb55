import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { expect, onTestFinished } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { BALSA } from "../cli/run-balsa.ts";
import { IS_SECOND_TIER } from "../support/seed.ts";
import { eventually } from "../support/until.ts";

/** The ports of n1 to n5 for clients, peers, HTTP and Kafka, and the port of the bank. */
const DEFAULT_PORTS = [7100, 7200, 7300, 7500]
  .flatMap((base) => [1, 2, 3, 4, 5].map((node) => base + node))
  .concat(8080);

const PORT = new RegExp(`\\b(${DEFAULT_PORTS.join("|")})\\b`, "g");

export interface Shell {
  readonly process: ChildProcess;
  /** Returns what the shell has written to stdout and stderr so far. */
  readonly printed: () => string;
}

/** Waits until a shell that keeps running has printed a match, and returns the match. */
export function waitForOutput(shell: Shell, pattern: RegExp): Promise<string> {
  return eventually(`the output ${pattern}`, () => {
    expect(shell.process.exitCode, shell.printed()).toBeNull();
    return pattern.exec(shell.printed())?.[0];
  });
}

export async function pressCtrlC(shell: Shell, exitCode = 0): Promise<void> {
  expect(shell.process.exitCode, shell.printed()).toBeNull();
  shell.process.kill("SIGINT");
  expect(await once(shell.process, "exit"), shell.printed()).toEqual([exitCode, null]);
}

/** Returns false if no process is left in the shell's group. */
function signalGroup({ pid }: ChildProcess, signal: NodeJS.Signals | 0): boolean {
  try {
    return pid !== undefined && process.kill(-pid, signal);
  } catch {
    return false;
  }
}

/** The folder in which a reader follows the guide. It is removed when the test ends. */
export class GuideFolder {
  readonly #path = mkdtempSync(join(tmpdir(), "balsa-guide-"));
  readonly #commands = join(this.#path, "node_modules", ".bin");
  readonly #ports: readonly number[];
  readonly #shells = new Set<ChildProcess>();
  #started = 0;

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** With `oneNode`, the cluster of the first tier is only n1, which costs less CPU time. */
  static async create({ oneNode = false } = {}): Promise<GuideFolder> {
    const folder = new GuideFolder(await freePorts(DEFAULT_PORTS.length));
    onTestFinished(() => folder.#remove());
    // These are the nodes that come with Balsa, on other ports, because the default ones may be in
    // use.
    const isAlone = oneNode && !IS_SECOND_TIER;
    const lines = (isAlone ? ["n1"] : ["n1", "n2", "n3"]).map((node) => {
      const config = readFileSync(`cluster/${node}.yaml`, "utf8");
      folder.save(`${node}.yaml`, isAlone ? config.replaceAll(/, n[23]: [\d.:]+/g, "") : config);
      return `${node}: balsa start --config ${node}.yaml\n`;
    });
    folder.save("Procfile", lines.join(""));
    mkdirSync(folder.#commands, { recursive: true });
    // A test must not open the user's browser.
    for (const opener of ["open", "xdg-open"]) {
      writeFileSync(join(folder.#commands, opener), "#!/bin/sh\n", { mode: 0o755 });
    }
    symlinkSync(resolve("."), join(folder.#path, "node_modules", "balsa"));
    return folder;
  }

  save(name: string, text: string): void {
    writeFileSync(join(this.#path, name), this.withFreePorts(text));
  }

  /**
   * Starts a shell that ends at the first failure. With `traced`, it prints each command. With
   * `hasInput`, the test can write to its stdin.
   */
  start(script: string, { traced = false, hasInput = false } = {}): Shell {
    const outputFile = join(this.#path, `output-${this.#started++}`);
    const output = openSync(outputFile, "a");
    // Bash would read the user's .bashrc if its input is a socket.
    const shell = spawn("bash", ["--norc", traced ? "-exc" : "-ec", this.withFreePorts(script)], {
      cwd: this.#path,
      env: {
        ...process.env,
        PATH: [resolve("bin"), this.#commands, process.env["PATH"]].join(delimiter),
      },
      stdio: [hasInput ? "pipe" : "ignore", output, output],
      detached: true,
    });
    closeSync(output);
    this.#shells.add(shell);
    shell.once("exit", () => {
      // The id of an empty group may be given to somebody else's process.
      if (!signalGroup(shell, 0)) this.#shells.delete(shell);
    });
    return { process: shell, printed: () => readFileSync(outputFile, "utf8") };
  }

  /** Runs a shell to its end, and returns what it has printed. */
  async run(script: string, { traced = false, exitCode = 0 } = {}): Promise<string> {
    const shell = this.start(script, { traced });
    await once(shell.process, "exit");
    expect(shell.process.exitCode, `${traced ? "" : script}\n${shell.printed()}`).toBe(exitCode);
    return shell.printed();
  }

  withFreePorts(text: string): string {
    return text.replace(PORT, (port) => String(this.#ports[DEFAULT_PORTS.indexOf(Number(port))]));
  }

  #remove(): void {
    spawnSync(process.execPath, [BALSA, "cluster", "down"], { cwd: this.#path });
    // The process group of a shell holds everything that its commands left in the background.
    for (const shell of this.#shells) signalGroup(shell, "SIGKILL");
    rmSync(this.#path, { recursive: true, force: true, maxRetries: 5 });
  }
}
