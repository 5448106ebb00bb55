import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync } from "node:fs";
import { memoryLimitBytes } from "../server/memory-limit.ts";
import { packagePath, PROGRAM } from "../server/package-files.ts";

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
/** With one of these options, the process runs on as it is. */
const FINAL_OPTIONS = [
  // A restart would drop a debugger, or need a permission.
  /^--(inspect|permission)/,
  // It would load a module twice. A file with options may name one too.
  /^(-r$|--(require|import|(experimental-)?loader|.*config-file))/,
  // The flags would contradict the size of the heap.
  /^--.*(space|heap)[-_]size/,
  // A signal of the profiler would reach the new process before its handler exists, and end it.
  /^--(cpu[-_])?prof/,
];
/** Linux's `O_CLOEXEC`, which Node does not export. */
const CLOSE_ON_EXEC = 0o2_000_000;

/**
 * Replaces this process by one with the flags that fit its memory. The process keeps its id, its
 * options and its standard streams. It returns if the process runs on as it is.
 */
export async function restartWithFlags(): Promise<void> {
  if (!mayRestart(process) || !isPlainProcess()) return;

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
    NODE_FLAGS.includes(option) ||
    (FINAL_OPTIONS.some((pattern) => pattern.test(option)) && !FAILPOINT_SHIM.test(option));
  if (options.some(isFinal) || send !== undefined) return false;
  if (platform !== "linux" || "bun" in versions || "deno" in versions) return false;
  return ![...argv, ...Object.values(env)].some((text) => /\/fd\/\d/.test(text ?? ""));
}

/** Whether Linux shows that the process has nothing which a restart would lose. */
function isPlainProcess(): boolean {
  try {
    return isMainProgram() && isStartedDirectly() && areOwnDescriptors(closedByRestart());
  } catch {
    return false;
  }
}

/** A program that imports the command would run twice. */
function isMainProgram(): boolean {
  return [PROGRAM, packagePath("bin/balsa")].includes(realpathSync(process.argv[1] ?? ""));
}

/** Under a loader or an emulator, as in `ld.so node`, `execPath` names that program. */
function isStartedDirectly(): boolean {
  return readFileSync("/proc/self/cmdline", "utf8").split("\0")[0] === process.argv0;
}

/** Returns the targets of the descriptors that `execve` would close, without standard streams. */
function closedByRestart(): string[] {
  return readdirSync("/proc/self/fd").flatMap((descriptor) => {
    // The list has the descriptor with which it was read.
    const info = `/proc/self/fdinfo/${descriptor}`;
    if (Number(descriptor) <= 2 || !existsSync(info)) return [];

    const [, flags = ""] = /^flags:\s*(\d+)/m.exec(readFileSync(info, "utf8")) ?? [];
    const isClosed = (Number.parseInt(flags, 8) & CLOSE_ON_EXEC) !== 0;
    return isClosed ? readlinkSync(`/proc/self/fd/${descriptor}`) : [];
  });
}

/**
 * Whether these are exactly Node's own descriptors. Node marks inherited ones to be closed too, so
 * only a count tells them apart: each event loop has an eventfd and a pipe, and libuv has a pipe.
 */
export function areOwnDescriptors(targets: readonly string[]): boolean {
  const count = (start: string): number => targets.filter((one) => one.startsWith(start)).length;
  const loops = count("anon_inode:[eventpoll]");
  const [events, pipeEnds] = [count("anon_inode:[eventfd]"), count("pipe:")];
  const harmless = count("anon_inode:[io_uring]") + count("/dev/null");

  const isAllCounted = loops + events + pipeEnds + harmless === targets.length;
  return isAllCounted && events === loops && pipeEnds === 2 * (loops + 1);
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
