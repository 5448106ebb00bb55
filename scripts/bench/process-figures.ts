import { readFileSync } from "node:fs";

/** Memory in MiB as the kernel counts it. */
export interface Memory {
  readonly rssMib: number;
  readonly peakMib: number;
}

function field(text: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1]);
}

export function memoryOf(pid: number): Memory {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const mib = (name: string): number => Math.round(field(status, name) / 1024);
  return { rssMib: mib("VmRSS"), peakMib: mib("VmHWM") };
}
