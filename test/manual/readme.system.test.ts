// @module-tag release
import { readFileSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import { describe, expect, it } from "vitest";
import { byTier } from "../support/seed.ts";
import { eventually } from "../support/until.ts";
import { GuideFolder, type Shell } from "./guide-folder.ts";
import { adapted, blockWith } from "./pages.ts";

const README = "README.md";
const NODES = ["n1", "n2", "n3"];
/** The other tests of the manual use bash, and so does `.ci/first-minutes`. */
const SHELLS = ["zsh -f -i", ...byTier([], ["bash --norc -i"])];
const CTRL_C = "\u0003";
/** A shell turns bracketed paste on at its prompt, and off when it runs a command. */
const PASTE = {
  on: "\u001B[?2004h",
  off: "\u001B[?2004l",
  start: "\u001B[200~",
  end: "\u001B[201~",
};

/** An interactive shell on its own terminal, which `script` of util-linux provides. */
class Terminal {
  readonly #script: Shell;
  #pastedAt = 0;

  private constructor(script: Shell) {
    this.#script = script;
  }

  static async open(folder: GuideFolder, shell: string): Promise<Terminal> {
    folder.save("inputrc", "set enable-bracketed-paste on\n");
    const lines = [
      // The first folder of the PATH has `balsa`, which the reader must get as the README says.
      'export PATH="${PATH#*:}" INPUTRC=inputrc HISTFILE= npm_config_update_notifier=false',
      `exec script -qefc 'stty cols 120 rows 40; exec ${shell}' /dev/null`,
    ];
    const terminal = new Terminal(folder.start(lines.join("\n"), { hasInput: true }));
    await terminal.#waitFor("the first prompt", (printed) => printed.includes(PASTE.on));
    await terminal.run("trap 'echo failed with $?' ERR");
    return terminal;
  }

  /** The output of the commands that were pasted last, with its control characters. */
  get #output(): string {
    const printed = this.#script.printed();
    const start = printed.indexOf(PASTE.off, this.#pastedAt);
    return start === -1 ? "" : printed.slice(start);
  }

  get #text(): string {
    return stripVTControlCharacters(this.#output).replaceAll("\r", "");
  }

  press(keys: string): void {
    this.#script.process.stdin?.write(keys);
  }

  paste(commands: string): void {
    this.#pastedAt = this.#script.printed().length;
    this.press(`${PASTE.start}${commands.trim()}${PASTE.end}\r`);
  }

  shows(text: string): Promise<void> {
    return this.#waitFor(text, () => this.#text.includes(text));
  }

  /** Waits for the prompt, and returns what the commands have printed. */
  async finished(): Promise<string> {
    await this.#waitFor("the prompt", () => this.#output.includes(PASTE.on));
    return this.#text;
  }

  /** Pastes commands that must all succeed, and returns what they have printed. */
  async run(commands: string): Promise<string> {
    this.paste(commands);
    const text = await this.finished();
    expect(text).not.toMatch(/failed with \d|^(bash|zsh): /m);
    return text;
  }

  async #waitFor(what: string, isThere: (printed: string) => boolean): Promise<void> {
    const { process: script, printed } = this.#script;
    await eventually(what, () => {
      expect(script.exitCode).toBeNull();
      return isThere(printed());
    }).catch((cause: unknown) => {
      throw new Error(`waited for ${what} after:\n${printed().slice(-600)}`, { cause });
    });
  }
}

/** Makes a folder like a clone that is already installed and built, but with free ports. */
async function builtClone(): Promise<GuideFolder> {
  const folder = await GuideFolder.create();
  const manifest = readFileSync("package.json", "utf8");
  folder.save("package.json", adapted(manifest, { "node scripts/build.mjs": "true" }));
  folder.save("Procfile", readFileSync("Procfile", "utf8"));
  await folder.run("mkdir cluster; mv n?.yaml cluster; ln -s node_modules/balsa/{bin,dist} .");
  return folder;
}

/** Returns a block of the README with timeouts that suffice for an election on a busy machine. */
function commandsWith(words: string): string {
  const waiting = /balsa (append|tail|status)/g;
  return blockWith(README, words).replace(waiting, "$& --timeout 3m");
}

describe.runIf(process.platform === "linux")("The README runs in a real terminal", () => {
  it.each(SHELLS)("with `%s`, until a typed Ctrl-C", async (shell) => {
    const folder = await builtClone();
    const first = await Terminal.open(folder, shell);
    first.paste(adapted(blockWith(README, "npm start"), { "npm install && ": "" }));
    await first.shows("Ctrl-C stops everything");

    const second = await Terminal.open(folder, shell);
    const [setPath = ""] = /export PATH=[^`]*/.exec(readFileSync(README, "utf8")) ?? [];
    await second.run(setPath);
    // The last line ends the tail, so it has to wait until the tail has printed the records.
    await second.run(adapted(commandsWith("kill leader"), { "kill %%\n": "" }));
    await second.shows("hello, raft\n");
    await second.shows("still here\n");
    await second.run("kill %%; wait");
    expect(await folder.run("balsa tail -o start -e --timeout 3m")).toBe(
      "hello, raft\nstill here\n",
    );

    // `npm start` needs no flags for these faults.
    expect(await folder.run("balsa cluster isolate n3; balsa cluster heal")).toContain("no longer");
    expect(await folder.run("balsa cluster kill any --at vote.saved --skip 99 --detach")).toContain(
      "a failpoint waits",
    );

    first.press(CTRL_C);
    const printed = await first.finished();
    for (const node of NODES) expect(printed).toContain(`${node} stopped gracefully`);
    expect(printed).toContain("all nodes are down; their data stays");
  });
});
