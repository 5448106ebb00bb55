import { existsSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join, resolve } from "node:path";
import { hostOf, portOf } from "../../common/address.ts";
import { CONFIG_KEYS } from "../../runtime/config/keys.ts";
import { V8_FLAGS } from "../../runtime/v8-flags.ts";
import type { TlsFiles } from "../../wire/tls.ts";
import { isOurs } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/node-file-system.ts";
import { EXIT, Failure } from "../failure.ts";
import { loadConfig } from "../node-config.ts";
import { packagePath, PROGRAM } from "../package-files.ts";
import { shellWord } from "../shell-path.ts";

const DEFAULT_PROCFILE = "Procfile";

/** The flag of every command that needs the local cluster. */
export const procfileFlag = {
  procfile: {
    default: DEFAULT_PROCFILE,
    describe: "The nodes of the cluster; without a Procfile: three nodes, with their data in data/",
  },
} as const;

interface ProcfileLine {
  readonly name: string;
  readonly command: string;
}

/** A line and the configuration of its node. Read before the start, which reports errors early. */
export interface NodeProcess extends ProcfileLine {
  readonly nodeId: string;
  /** Absolute. */
  readonly dataDirectory: string;
  readonly listenClient: string;
  readonly listenPeer: string;
  /** Absent: it serves no metrics. */
  readonly listenHttp: string | undefined;
  /** Flags with which a command identifies itself as this node; absent: no TLS. */
  readonly tls: ReturnType<typeof filesIn> | undefined;
}

export interface LocalCluster {
  /** Directory of the Procfile. The commands run there; `data/cluster.json` is below it. */
  readonly directory: string;
  readonly processes: readonly NodeProcess[];
  /** Whether the directory has a Procfile that starts other programs, and no node. */
  readonly isProcfileForeign: boolean;
}

/**
 * Reads a Procfile and the configuration of every node it starts; its other lines are left to other
 * programs. A directory whose Procfile has no node, or that has none, has the three nodes that come
 * with Balsa.
 */
export async function readLocalCluster(procfile: string): Promise<LocalCluster> {
  const path = resolve(procfile);
  const directory = dirname(path);
  const isDefault = procfile === DEFAULT_PROCFILE;
  const text = isDefault && !existsSync(path) ? undefined : readProcfile(path, procfile);
  const isForeign = text !== undefined && !text.split("\n").some(startsNode);
  if (isForeign && !isDefault)
    throw misread(`${procfile}: no line starts a node`, "a line is such as `n1: balsa start …`");
  const lines =
    text === undefined || isForeign
      ? BUILT_IN
      : parseProcfile(text, procfile)
          .filter(({ command }) => startsNode(command))
          .map(withFlags);
  const processes: NodeProcess[] = [];
  for (const line of lines) processes.push(await nodeProcess(line, directory));
  return { directory, processes, isProcfileForeign: isForeign };
}

/** Whether a command, or a line of a Procfile, runs `balsa start`. */
function startsNode(command: string): boolean {
  return /^[^#]*\b(?:balsa(?:\.js)?|cli\/main\.js)["']?\s+start\b/.test(command);
}

/** The nodes of `cluster/` in this package. Their data directories are relative. */
const BUILT_IN = ["n1", "n2", "n3"].map((name) => {
  const config = packagePath(`cluster/${name}.yaml`);
  const words = [process.execPath, ...V8_FLAGS, PROGRAM];
  const command = [...words, "start", "--config", config].map(shellWord).join(" ");
  return { name, command: `exec ${command}`, flags: { config } };
});

/** `name: command` lines; blank lines and `#` comments are skipped. */
export function parseProcfile(text: string, path: string): readonly ProcfileLine[] {
  const lines: ProcfileLine[] = [];
  for (const [at, line] of text.split("\n").entries()) {
    if (line.trim() === "" || line.trimStart().startsWith("#")) continue;
    const [, name, command] = /^\s*([A-Za-z0-9_-]+):\s*(\S.*)$/.exec(line) ?? [];
    if (name === undefined || command === undefined)
      throw misread(`${path}:${at + 1}: a line must be "name: command"`);
    if (lines.some((other) => other.name === name))
      throw misread(`${path}:${at + 1}: "${name}" is there twice`);
    lines.push({ name, command: command.trim() });
  }
  if (lines.length === 0) throw misread(`${path}: it names no process`);
  return lines;
}

/** A node, and the flags of its `start`. */
interface NodeLine extends ProcfileLine {
  readonly flags: Readonly<Record<string, string>>;
}

function withFlags(line: ProcfileLine): NodeLine {
  const words = line.command.split(/\s+/);
  const at = words.indexOf("start");
  const flags = new Map<string, string>();
  for (let next = at + 1; next < words.length; next++) {
    const [flag = "", inline] = (words[next] ?? "").replace(/^--/, "").split("=", 2);
    const isSwitch = CONFIG_KEYS.some((key) => key.flag === flag && key.kind === "switch");
    flags.set(flag, inline ?? (isSwitch ? "true" : (words[++next] ?? "")));
  }
  return { ...line, flags: Object.fromEntries(flags) };
}

async function nodeProcess(
  { name, command, flags }: NodeLine,
  directory: string,
): Promise<NodeProcess> {
  const { config } = await loadConfig(flags, directory);
  return {
    name,
    command,
    nodeId: config.node.nodeId,
    dataDirectory: resolve(directory, config.node.dataDirectory),
    listenClient: config.listenClient,
    listenPeer: config.listenPeer,
    listenHttp: config.listenHttp,
    tls: config.tls && filesIn(directory, config.tls),
  };
}

function filesIn(directory: string, { ca, cert = "", key = "" }: TlsFiles) {
  return {
    tlsCa: resolve(directory, ca),
    tlsCert: resolve(directory, cert),
    tlsKey: resolve(directory, key),
  };
}

function readProcfile(path: string, shown: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "ENOENT") throw misread(`${shown}: cannot be read (${code})`);
    throw misread(
      `${shown}: there is no such file`,
      "run this where the Procfile is, or name it with --procfile",
    );
  }
}

function misread(message: string, hint?: string): Failure {
  return new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", message, hint);
}

/** @throws Failure with the first address that another process uses */
export async function requireFreePorts(processes: readonly NodeProcess[]): Promise<void> {
  for (const { name, listenClient, listenPeer, listenHttp } of processes)
    for (const [what, address] of [
      ["listen.client", listenClient],
      ["listen.peer", listenPeer],
      ["listen.http", listenHttp],
    ] as const) {
      if (address === undefined) continue;
      const code = await bindError(address);
      if (code === undefined) continue;
      const reason = code === "EADDRINUSE" ? "another process listens there" : code;
      const port = portOf(address);
      const tool = process.platform === "linux" ? `ss -ltnp sport = :${port}` : `lsof -i :${port}`;
      throw new Failure(
        EXIT.io,
        "IO",
        `${address} (${what} of ${name}) cannot be used: ${reason}`,
        `\`${tool}\` names it; or change ${what} in its config`,
      );
    }
}

function bindError(address: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen(portOf(address), hostOf(address), () => server.close(() => resolve(undefined)));
  });
}

/**
 * Deletes the nodes' data directories; returns those that existed. Deletes nothing when it throws.
 * @throws Failure when one holds foreign files, or FatalError("io") when a process uses one
 */
export async function removeData({ processes }: LocalCluster): Promise<readonly string[]> {
  const present: string[] = [];
  for (const { dataDirectory } of processes) {
    const names = await nodeFileSystem.list(dataDirectory);
    if (names === undefined) continue;
    const foreign = names.find((name) => !isOurs(name));
    if (foreign !== undefined)
      throw new Failure(
        EXIT.io,
        "IO",
        `${join(dataDirectory, foreign)} is not Balsa's`,
        "nothing was deleted",
      );
    present.push(dataDirectory);
  }
  const locks = [];
  for (const directory of present) locks.push(await nodeFileSystem.lock(directory));
  for (const directory of present) rmSync(directory, { recursive: true });
  for (const lock of locks) await lock.release();
  return present;
}
