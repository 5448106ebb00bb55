import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { balsa, RunningBalsa } from "./run-balsa.ts";
import { eventually } from "../support/until.ts";

/** A file system inside a file. Mounting and freezing it requires root on Linux. */
class LoopDisk {
  readonly #folder = mkdtempSync(join(tmpdir(), "balsa-frozen-"));
  readonly path = join(this.#folder, "disk");
  #frozen = false;

  mount(): boolean {
    const image = join(this.#folder, "image");
    mkdirSync(this.path);
    try {
      run("truncate", "-s", "1G", image);
      run("mkfs.ext4", "-q", "-F", image);
      run("mount", "-o", "loop", image, this.path);
      return true;
    } catch {
      return false;
    }
  }

  freeze(): void {
    run("fsfreeze", "--freeze", this.path);
    this.#frozen = true;
  }

  thaw(): void {
    if (this.#frozen) run("fsfreeze", "--unfreeze", this.path);
    this.#frozen = false;
  }

  remove(): void {
    if (existsSync(join(this.path, "lost+found"))) run("umount", this.path);
    rmSync(this.#folder, { recursive: true });
  }
}

function run(command: string, ...words: readonly string[]): void {
  execFileSync(command, words, { stdio: "ignore" });
}

/** Whether a thread of the process waits for a disk and cannot be interrupted. */
function waitsForDisk(pid: number): boolean {
  return readdirSync(`/proc/${pid}/task`).some((thread) => {
    const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")")).startsWith(") D");
  });
}

describe.runIf(process.platform === "linux")("a node whose disk is frozen", () => {
  let disk: LoopDisk;
  let node: RunningBalsa | undefined;

  beforeEach(() => {
    disk = new LoopDisk();
    node = undefined;
  });

  afterEach(async () => {
    disk.thaw();
    node?.child.kill("SIGKILL");
    await node?.finished;
    disk.remove();
  });

  it("answers probes, scrapes and status, and continues when the disk does", async ({ skip }) => {
    if (!disk.mount()) skip("no file system can be mounted here");
    const where = ["--data-dir", join(disk.path, "d"), "--listen-client", "127.0.0.1:0"];
    node = new RunningBalsa(["start", ...where, "--listen-http", "127.0.0.1:0"]);
    await node.says('"event":"leader.ready"');
    await node.says("serves metrics at");
    const [, client = ""] = /serves clients at ([0-9.:]+)/.exec(node.output) ?? [];
    const [, http = ""] = /serves metrics at (http:[0-9.:/]+)\/metrics/.exec(node.output) ?? [];
    const env = { BALSA_ENDPOINTS: client };
    expect((await balsa(["append", "before"], { env })).code).toBe(0);

    disk.freeze();
    const append = balsa(["append", "during", "--timeout", "1m"], { env });
    const { pid = 0 } = node.child;
    await eventually("a thread that waits for the disk", () => waitsForDisk(pid));
    const livez = await fetch(`${http}/livez`);
    expect(livez.status).toBe(200);
    const metrics = await fetch(`${http}/metrics`);
    expect(await metrics.text()).toContain("balsa_oldest_segment_age_seconds");
    expect((await balsa(["status"], { env })).stdout.toString()).toContain("n1");

    disk.thaw();
    const { code, stderr } = await append;
    expect(`${code} ${stderr}`).toBe("0 acknowledged: 1 record, offset 1\n");
  });
});
