import { randomBytes, randomInt } from "node:crypto";
import fs from "node:fs/promises";
import net from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { DoublingDelay } from "../../common/doubling-delay.ts";
import { InUseError } from "../../common/errors.ts";
import {
  codeOf,
  type DirectoryLock,
  directoryLock,
  ioError,
  isAbsent,
} from "../disk/file-system.ts";
import { CLAIM_PREFIX, isClaim, join, LOCK_FILE } from "../disk/layout.ts";
import { HeldFolder, inodeIn } from "./held-folder.ts";
import { explainedError, failing } from "./io-error.ts";
import { isOwnClaim, ownClaim } from "./own-claims.ts";
import { identify, type ProcessIdentity, readText, verdictOn } from "./process-identity.ts";
import { firstLinkIn, type Place, takeLinkedFolders } from "./shared-files.ts";

/*
 * Node.js has no file locks, so the lock is a socket in the directory. Only users who may write
 * there can create one. The kernel knows whether a process listens on it, in every network and pid
 * namespace, and a killed process stops listening.
 *
 * Removing the socket of a dead process and reusing its name would be a race, because another
 * process may listen there between the check and the removal. So every process has a name of its
 * own, a claim, which is never used again. A process
 *   1. makes its claim visible once it listens there, and then
 *   2. connects to all others, and owns the directory if no process listens on any of them.
 * Of two processes, the one that did step 1 later sees the other in step 2. If both see each other,
 * the smaller name stays and the other one is withdrawn.
 */

/** How long a process, which may have been paused, may take to withdraw a larger claim. */
const WITHDRAWAL_TIMEOUT_MS = 10_000;
const POLL_MS = 10;
/** The longest pause of a process that waits for the lock. */
const MAX_PAUSE_MS = 250;

/** A claim has this prefix until its process listens on it. */
const HIDDEN_PREFIX = `${CLAIM_PREFIX}new.`;
/**
 * The claims of a linked folder lie in this folder inside it. A log ignores such names, and
 * the sockets keep the name `LOCK.*`, which programs skip when they copy a data directory.
 */
const CLAIMS_FOLDER = ".#lock";

/** The longest socket path on macOS and the BSDs, minus a slash and the name of a claim. */
const MAX_SOCKET_BASE_BYTES = 103 - 40;

/** The error codes which mean that the file system does not support sockets. */
const NO_SOCKETS: ReadonlySet<string> = new Set([
  ...["EPERM", "ENOTSUP", "EOPNOTSUPP", "ENOSYS", "EINVAL", "ENAMETOOLONG"],
]);

interface HeldPlace extends Place {
  readonly folder: HeldFolder;
}

/** The lock of a directory, which keeps that directory open. */
interface FolderLock extends DirectoryLock {
  readonly folder: HeldFolder;
}

/** The functions that withdraw the claims in linked folders, by the inode of the folder. */
type LinkedClaims = Map<string, () => Promise<void>>;

export interface LockOptions {
  /** How long to wait while the directory is in use. Default: 0. */
  readonly timeoutMs?: number | undefined;
  /** Whether the caller uses only the directory, so that a copy with its own files is harmless. */
  readonly isAlone?: boolean;
}

/** Opens `directory`, and locks it for this process. */
export async function lockDirectory(directory: string, options?: LockOptions): Promise<FolderLock> {
  const folder = await HeldFolder.open(directory);
  const lock = await lockFolder(folder, options).catch(async (error: unknown) => {
    await folder.close();
    throw error;
  });

  const release = async (): Promise<void> => {
    await lock.release();
    await folder.close();
  };
  return { folder, ...directoryLock(release) };
}

/**
 * Locks a folder for this process. The file `LOCK` names the owner, for error messages and for
 * copies of the folder. If the file system does not support sockets, the lock consists of `LOCK`
 * and an abstract socket.
 * @throws FatalError("config") if another directory may write the same files
 * @throws InUseError
 */
export async function lockFolder(
  folder: HeldFolder,
  { timeoutMs = 0, isAlone = false }: LockOptions = {},
): Promise<DirectoryLock> {
  const directory = folder.handle.path;
  const endMs = performance.now() + timeoutMs;
  const pause = new DoublingDelay(POLL_MS, MAX_PAUSE_MS);
  for (;;) {
    try {
      return await folder.reach(directory, (at) => takeLock({ folder, directory, at }, isAlone));
    } catch (error) {
      if (!(error instanceof InUseError) || performance.now() >= endMs) throw error;
    }
    // The pause is random, so that processes which started together do not collide again.
    await sleep(Math.max(1, Math.min(randomInt(pause.next()), endMs - performance.now())));
  }
}

async function takeLock(place: HeldPlace, isAlone: boolean): Promise<DirectoryLock> {
  const withdraw = await claim(place);
  const claimed = withdraw !== undefined;
  const giveBackOwn = withdraw ?? (await takeAbstractSocket(place));
  const linked: LinkedClaims = new Map();
  // Whoever gets the directory next must find its folders free.
  const giveBack = async (): Promise<void> => {
    for (const withdrawLinked of linked.values()) await withdrawLinked();
    await giveBackOwn();
  };

  try {
    const holder = await readHolder(place);
    if (holder !== undefined) await refuseIfHeld(place, holder, { claimed, isAlone });
    await takeLinkedFolders(place, (name) => claimLinked(place, name, linked));
    await writeHolder(place, claimed);
  } catch (error) {
    await giveBack();
    throw error;
  }

  return directoryLock(async () => {
    await removeOwn(place, LOCK_FILE);
    await giveBack();
  });
}

/**
 * Claims a folder that another directory may lead to. A folder that cannot take a claim goes
 * without one, because a node must start on a full disk and beside a broken log.
 * @throws InUseError
 */
async function claimLinked(place: Place, name: string, claims: LinkedClaims): Promise<void> {
  const directory = path.join(place.at, name, CLAIMS_FOLDER);
  const refusal = (): InUseError => {
    const fix = "give each data directory a folder of its own";
    return inUse(path.join(place.directory, name), undefined, fix);
  };

  const code = await fs.mkdir(directory, { mode: 0o700 }).then(() => undefined, codeOf);
  if (code !== undefined && code !== "EEXIST") return;
  // A process that leaves removes the folder if it is empty. So if it vanishes, there is a rival.
  const folder = await HeldFolder.open(directory).catch((error: unknown) => {
    if (isAbsent(error)) throw refusal();
  });
  if (folder === undefined) return;
  const leave = async (): Promise<void> => {
    await folder.close();
    await fs.rmdir(directory).catch(() => undefined);
  };

  let withdraw: (() => Promise<void>) | undefined;
  try {
    // Two names in one directory may lead to the same folder.
    if (claims.has(folder.handle.inode)) return;
    withdraw = await claim({ folder, directory, at: directory });
  } catch (error) {
    if (error instanceof InUseError || (await folder.isMoved().catch(() => false))) throw refusal();
  } finally {
    if (withdraw === undefined) await leave();
  }

  if (withdraw !== undefined) claims.set(folder.handle.inode, () => withdraw().then(leave));
}

/** Throws unless the process that `LOCK` names has ended, or uses only files of its own. */
async function refuseIfHeld(
  place: Place,
  holder: Holder,
  { claimed, isAlone }: { readonly claimed: boolean; readonly isAlone: boolean },
): Promise<void> {
  const { directory } = place;
  const file = path.join(directory, LOCK_FILE);
  const verdict = await verdictOn(holder);
  // A holder that had a claim is dead if nothing listens on it, even if its pid has been reused.
  if (verdict === "unknown" && !(claimed && holder.claimed)) {
    throw inUse(directory, holder.pid, `if that is not a Balsa node, remove ${file}`);
  }

  const isOfHere = holder.inode === (await inodeOf(place));
  // A thread of this process has ended without a release, and its claim has gone with it.
  const isOfEndedThread = claimed && holder.pid === process.pid && isOfHere;
  if (verdict !== "running" || isOfEndedThread) return;
  if (!isAlone || !holder.claimed || isOfHere) throw inUse(directory, holder.pid);

  await refuseLinksOf(place, holder);
  // A copy on another device looks like another mount of the same files.
  if (!claimed || !(await isCopied(holder, place))) {
    throw inUse(directory, holder.pid, `remove ${file} if this directory is a copy`);
  }
}

/** A running original may use a linked folder without having marked it as its own. */
async function refuseLinksOf(copy: Place, { pid }: Holder): Promise<void> {
  const link = await firstLinkIn(copy);
  if (link === undefined) return;
  const cause = `${link} may be shared with the original`;
  throw inUse(copy.directory, pid, `make a full copy with cp -RL, because ${cause}`);
}

/** Deletes a file of the lock. A file that stays is harmless, as it is after a crash. */
async function removeOwn({ folder, directory }: HeldPlace, name: string): Promise<void> {
  await folder.reach(join(directory, name), (at) => fs.unlink(at)).catch(() => undefined);
}

function inUse(
  directory: string,
  pid: number | undefined,
  otherwise = "use another directory",
): InUseError {
  const who = pid === undefined ? "another process" : `process ${pid}`;
  const first = pid === process.pid ? "that is this process: close it first" : "stop it first";
  const fix = `${first}, or ${otherwise}`;
  return new InUseError(`${directory} is in use by ${who}; ${fix}`);
}

/**
 * Claims the directory. Returns a function that withdraws the claim, or undefined if the file
 * system does not support sockets.
 */
async function claim(place: HeldPlace): Promise<(() => Promise<void>) | undefined> {
  const { socketBase, forget } = await shortPathTo(place);
  try {
    await refuseIfClaimed(place, socketBase);

    const random = randomBytes(8).toString("hex");
    let name = `${HIDDEN_PREFIX}${random}`;
    const server = await listen(place.directory, path.join(socketBase, name));
    if (server === undefined) return undefined;

    const disown = ownClaim(random, () => path.join(place.at, name));
    const withdraw = async () => {
      await removeOwn(place, name);
      await close(server);
      disown();
    };

    try {
      name = await makeVisible(place, name, random);
      // Some shared folders of virtual machines allow creating sockets, but not connecting to them.
      if ((await connectError(path.join(socketBase, name))) === undefined) {
        await outlastOthers(place, socketBase, name);
        return withdraw;
      }
    } catch (error) {
      await withdraw();
      throw error;
    }

    await withdraw();
    return undefined;
  } finally {
    await forget();
  }
}

/**
 * Gives up early, without a claim. The winner waits until all other claims are withdrawn, so it
 * might never go on if many waiting processes kept making new ones.
 */
async function refuseIfClaimed(place: Place, socketBase: string): Promise<void> {
  for (const other of await claimsIn(place)) {
    if (other.startsWith(HIDDEN_PREFIX)) continue;
    const isAlive = (await connectError(path.join(socketBase, other))) === undefined;
    if (isAlive) throw await claimedBy(place, other);
  }
}

/** Returns the error for a directory in which the claim `winner` is alive. */
async function claimedBy(place: Place, winner: string): Promise<InUseError> {
  // The winner may not have written `LOCK` yet.
  return isOwnClaim(winner) ? inUse(place.directory, process.pid) : inUseByHolder(place);
}

async function inUseByHolder(place: Place): Promise<InUseError> {
  const holder = await readHolder(place);
  // The pid in `LOCK` may be stale or belong to another container.
  const isThis = holder !== undefined && (await verdictOn(holder)) === "running";
  return inUse(place.directory, isThis ? holder.pid : undefined);
}

/**
 * Returns a path to the directory that is short enough for sockets. It is valid until `forget` is
 * called.
 */
async function shortPathTo({
  folder,
  directory,
}: HeldPlace): Promise<{ socketBase: string; forget: () => Promise<void> }> {
  if ((await readText("/proc/self/stat")) !== undefined) {
    const socketBase = `/proc/self/fd/${folder.handle.descriptor}`;
    return { socketBase, forget: () => Promise.resolve() };
  }

  const fits = (base: string) => Buffer.byteLength(base) <= MAX_SOCKET_BASE_BYTES;
  const target = path.resolve(directory);
  if (fits(target)) return { socketBase: target, forget: () => Promise.resolve() };

  const name = `balsa-${randomBytes(8).toString("hex")}`;
  const link = [path.join(tmpdir(), name)].find(fits) ?? path.join("/tmp", name);
  await failing("create", link, fs.symlink(target, link));
  return { socketBase: link, forget: () => fs.unlink(link).catch(() => undefined) };
}

/** Renames a claim to a number above all other claims, so that later processes withdraw at once. */
async function makeVisible(place: Place, hidden: string, random: string): Promise<string> {
  const { at, directory } = place;
  const numbers = (await claimsIn(place)).map((name) => Number(name.split(".")[1]) || 0);
  const number = String(Math.max(0, ...numbers) + 1).padStart(10, "0");
  const name = `${CLAIM_PREFIX}${number}.${random}`;

  try {
    await fs.rename(path.join(at, hidden), path.join(at, name));
  } catch (error) {
    // Another process saw the socket before it was listening, and removed it as dead.
    if (codeOf(error) === "ENOENT") throw inUse(directory, undefined);
    await failing("rename", path.join(directory, hidden), Promise.reject(error));
  }
  return name;
}

/** Resolves when no other claim is alive. Throws if this claim must be withdrawn. */
async function outlastOthers(place: HeldPlace, socketBase: string, name: string): Promise<void> {
  const { directory } = place;
  const endMs = performance.now() + WITHDRAWAL_TIMEOUT_MS;
  for (;;) {
    const living: string[] = [];
    for (const other of await claimsIn(place)) {
      if (other === name) continue;
      const code = await connectError(path.join(socketBase, other));
      // A refused claim stays dead, because names are never reused.
      if (code === "ECONNREFUSED") await removeOwn(place, other);
      else if (code === "EACCES") throw ioError("connect to", path.join(directory, other), code);
      else if (code !== "ENOENT") living.push(other);
    }

    const [smallest] = living;
    if (smallest === undefined) return;
    if (smallest < name || performance.now() > endMs) throw await claimedBy(place, smallest);
    await sleep(POLL_MS);
  }
}

/** Returns the claims, the smallest first. */
async function claimsIn({ at, directory }: Place): Promise<readonly string[]> {
  const names = await failing("list", directory, fs.readdir(at));
  return names.filter(isClaim).toSorted();
}

/**
 * Listens on a socket to show that this process is alive. Returns undefined if the file system does
 * not support sockets.
 */
async function listen(directory: string, name: string): Promise<net.Server | undefined> {
  const server = await listenOn(name);
  if (typeof server !== "string") return server;
  if (NO_SOCKETS.has(server)) return undefined;
  throw await explainedError("lock", directory, server);
}

/** Returns a server that listens on the socket, or the error code if that fails. */
function listenOn(name: string): Promise<net.Server | string> {
  // Errors in accepting are ignored. A connection proves that this process is alive, even if too
  // many files are open to accept it.
  const server = net.createServer((connection) => connection.destroy());
  return new Promise((resolve) => {
    server.on("error", (error) => resolve(codeOf(error) ?? error.message));
    // Without `exclusive`, a worker of node:cluster would let its primary process bind the socket.
    server.listen({ path: name, exclusive: true }, () => resolve(server.unref()));
  });
}

function close(server: net.Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}

/** Connects to the socket. Returns the error code, or undefined if a process is listening. */
function connectError(name: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = net.connect(name, () => {
      socket.destroy();
      resolve(undefined);
    });
    socket.on("error", (error) => resolve(codeOf(error) ?? error.message));
  });
}

/**
 * Takes a name outside the file system, which only Linux has, and returns a function that gives it
 * back. `LOCK` alone would let in two processes that start together.
 */
async function takeAbstractSocket(place: Place): Promise<() => Promise<void>> {
  if (process.platform !== "linux") return () => Promise.resolve();

  const server = await listenOn(`\0balsa-${(await inodeOf(place)).replace(":", "-")}`);
  if (typeof server !== "string") return () => close(server);
  if (server !== "EADDRINUSE") throw ioError("lock", place.directory, server);
  throw await inUseByHolder(place);
}

/** The fourth word of a `LOCK` whose process had a claim. */
const CLAIMED = "claimed";

/** The owner of a directory. */
interface Holder extends ProcessIdentity {
  /** Whether the owner had a claim. */
  readonly claimed: boolean;
  /** The device and inode of the directory that it has claimed. Releases up to 0.6.0 omit them. */
  readonly inode: string | undefined;
}

async function inodeOf({ at, directory }: Place): Promise<string> {
  return inodeIn(await failing("look at", directory, fs.stat(at, { bigint: true })));
}

/**
 * Whether `LOCK` came with a copy of another directory, in which its owner may still run. Another
 * device proves nothing: an overlay or a FUSE mount shows the same files, but not the live claim.
 */
async function isCopied({ inode = "" }: Holder, place: Place): Promise<boolean> {
  const here = await inodeOf(place);
  return inode !== here && inode.split(":")[0] === here.split(":")[0];
}

/** Reads `LOCK`. Returns undefined if the file is missing or a crash left it half written. */
async function readHolder({ at, directory }: Place): Promise<Holder | undefined> {
  let text: string;
  try {
    text = await fs.readFile(path.join(at, LOCK_FILE), "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    return failing("read", path.join(directory, LOCK_FILE), Promise.reject(error));
  }

  const words = text.trim().split(" ");
  const [pid, startedAt, bootId, claimed, inode] = words.map((word) =>
    word === "-" ? undefined : word,
  );
  if (!/^[1-9]\d*$/.test(pid ?? "")) return undefined;
  return { pid: Number(pid), startedAt, bootId, claimed: claimed === CLAIMED, inode };
}

async function writeHolder(place: Place, claimed: boolean): Promise<void> {
  const { at, directory } = place;
  const { startedAt = "-", bootId = "-" } = await identify(process.pid);
  const rest = claimed ? ` ${CLAIMED} ${await inodeOf(place)}` : "";
  const text = `${process.pid} ${startedAt} ${bootId}${rest}\n`;

  const file = path.join(at, LOCK_FILE);
  await fs.rm(file, { force: true });
  try {
    await fs.writeFile(file, text, { flag: "wx", mode: 0o600 });
  } catch (error) {
    const code = codeOf(error);
    if (code === "EEXIST") throw inUse(directory, (await readHolder(place))?.pid);
    // The claim is enough, and a node must start on a full disk so that space can be freed.
    if (claimed && (code === "ENOSPC" || code === "EDQUOT")) return;
    await failing("write", path.join(directory, LOCK_FILE), Promise.reject(error));
  }
}

/**
 * Returns the id of the process that is known to hold the directory's lock, without touching the
 * lock.
 */
export async function runningHolderOf(directory: string): Promise<number | undefined> {
  const place = { directory, at: directory };
  const holder = await readHolder(place).catch(() => undefined);
  if (holder === undefined || (await isCopied(holder, place))) return undefined;
  return (await verdictOn(holder)) === "running" ? holder.pid : undefined;
}

/**
 * Whether the directory is a copy of one that a running process has locked. Its `LOCK` keeps nodes
 * out, because they might call the original's peers.
 */
export async function hasCopiedLock(directory: string): Promise<boolean> {
  const place = { directory, at: directory };
  const holder = await readHolder(place).catch(() => undefined);
  if (holder === undefined || !(await isCopied(holder, place))) return false;
  return (await verdictOn(holder)) === "running";
}

/** @throws InUseError if a directory with a copied `LOCK` may share a file with its original. */
export async function refuseSharedCopy(directory: string): Promise<void> {
  const place = { directory, at: directory };
  const holder = await readHolder(place);
  if (holder !== undefined) await refuseLinksOf(place, holder);
}
