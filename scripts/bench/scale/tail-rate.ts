import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { HEAVY_LOADS } from "../load.ts";
import { runLoad } from "../child.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import { DirectCalls } from "./direct-calls.ts";
import type { TailFigures } from "./figures.ts";
import type { GrownCluster } from "./grown-cluster.ts";
import type { TailPart, TailTask } from "./tail-reader.ts";

/** Reads a follower's log from its first record to its end, and then along with `batches`. */
export async function measureTail(
  grown: GrownCluster,
  gigabytes: number,
  seconds: number,
  rounds: number,
): Promise<TailFigures> {
  const follower = await grown.follower();
  const calls = new DirectCalls(follower.client);
  const { highWatermark: end } = await calls.status();
  calls.close();
  const pid = grown.pidOf(follower);
  grown.forget(follower);
  const beforeUs = cpuTimesUs([pid]);
  const task = { address: follower.client, end };
  const reader = new Reader("tail-reader", task);
  const cold = await reader.part();
  const nodeCpuSeconds = (cpuTimesUs([pid]) - beforeUs) / 1e6;
  await runLoad(grown.cluster, { ...HEAVY_LOADS.batches, seconds });
  reader.stop();
  const live = await reader.part();
  const readers: TailFigures["readers"][number][] = [];
  for (let round = 0; round < rounds; round++) {
    const raw = new Reader("tail-reader", task);
    const { seconds: rawSeconds } = await raw.part();
    raw.stop();
    const { seconds: decodedSeconds } = await new Reader("decoded-reader", task).part();
    const mb = cold.bytes / 1e6;
    readers.push({ rawMbPerSecond: mb / rawSeconds, decodedMbPerSecond: mb / decodedSeconds });
  }
  const gigabytesRead = cold.bytes / 1e9;
  return {
    gigabytes,
    coldMbPerSecond: cold.bytes / 1e6 / cold.seconds,
    nodeCpuSeconds: nodeCpuSeconds / gigabytesRead,
    readerCpuSeconds: cold.cpuSeconds / gigabytesRead,
    liveMbPerSecond: live.bytes / 1e6 / live.seconds,
    liveLag: live.lag,
    readers,
  };
}

class Reader {
  readonly #child;
  readonly #lines: AsyncIterator<string>;

  constructor(program: "tail-reader" | "decoded-reader", task: TailTask) {
    const script = fileURLToPath(new URL(`${program}.js`, import.meta.url));
    this.#child = spawn(process.execPath, [script, JSON.stringify(task)], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
  }

  async part(): Promise<TailPart> {
    const { value, done } = await this.#lines.next();
    if (done === true) throw new Error("the reader ended before the log");
    return JSON.parse(value) as TailPart;
  }

  stop(): void {
    this.#child.stdin.end();
  }
}
