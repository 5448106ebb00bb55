import { memoryLimitBytes } from "../server/memory-limit.ts";

export const NODE_FLAGS: readonly string[] = [
  // V8 counts new buffers against the limit of its old generation, which lies about 20 MB above
  // a node's live objects. Under large records, a leader would run a full collection every 3 MB.
  "--initial-old-space-size=128",
  "--external-memory-accounted-in-global-limit",
  // An append calls most of its functions once, so they would stay slow for a thousand appends.
  "--invocation-count-for-maglev=40",
  "--minimum-invocations-after-ic-update=40",
];

/** The flags cost up to 100 MiB, and the manual plans up to 1 GiB for a node without them. */
const MIN_MEMORY_BYTES = 1536 << 20;
/** This line of V8 knows all the flags, which saves a process that lists them. */
const KNOWN_V8 = "14.6.";
/** `cluster up --faults` preloads this module, which may be loaded twice. */
const FAILPOINT_SHIM = /^--import=.+\/failpoint-shim\.js$/;
/** A restart would drop a debugger, load a module twice, or contradict the size of the heap. */
const FINAL_OPTION =
  /^(-r$|--(inspect|require|import|permission|(experimental-)?loader|.*(space|heap)[-_]size))/;

/**
 * Replaces this process by one with the flags that fit its memory. The process keeps its id, its
 * options and its standard streams. It returns if the process runs on as it is.
 */
export async function restartWithFlags(): Promise<void> {
  if (!mayRestart(process)) return;

  const { argv, execArgv, execPath } = process;
  const flags = await flagsFor(await memoryLimitBytes());
  if (flags.length === 0) return;
  process.execve?.(execPath, [execPath, ...flags, ...execArgv, ...argv.slice(1)]);
}

/** Whether a restart changes only the flags. It would close an IPC channel and inherited files. */
export function mayRestart({
  argv,
  env,
  execArgv,
  platform,
  send,
  versions,
}: Pick<NodeJS.Process, "argv" | "env" | "execArgv" | "platform" | "send" | "versions">): boolean {
  const options = [...execArgv, ...(env["NODE_OPTIONS"] ?? "").split(/[\s"]+/)];
  const isFinal = (option: string): boolean =>
    NODE_FLAGS.includes(option) || (FINAL_OPTION.test(option) && !FAILPOINT_SHIM.test(option));
  if (options.some(isFinal) || send !== undefined) return false;
  if (platform === "win32" || "bun" in versions || "deno" in versions) return false;
  return ![...argv, ...Object.values(env)].some((text) => /\/fd\/\d/.test(text ?? ""));
}

/** Returns the flags for this much memory. A flag that V8 does not know would end Node. */
export async function flagsFor(
  memoryBytes: number,
  v8: string = process.versions.v8,
  options: () => Promise<string> = v8Options,
): Promise<readonly string[]> {
  if (memoryBytes < MIN_MEMORY_BYTES) return [];
  if (v8.startsWith(KNOWN_V8)) return NODE_FLAGS;

  const known = await options();
  return NODE_FLAGS.filter((flag) => known.includes(` ${flag.split("=")[0]} (`));
}

async function v8Options(): Promise<string> {
  const { spawnSync } = await import("node:child_process");
  return spawnSync(process.execPath, ["--v8-options"], { encoding: "utf8" }).stdout ?? "";
}
