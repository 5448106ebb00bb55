// The lock covers only its own directory, so no file that a node writes may also belong to another
// one. See docs/internals/crash-safety.md, "Shared files".
import type { BigIntStats } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { FatalError } from "../../common/errors.ts";
import {
  HARD_STATE_FILE,
  IDENTITY_FILE,
  join,
  LINK_OWNER_FILE,
  LOG_DIRECTORY,
  pairOf,
} from "../disk/layout.ts";
import { inodeIn } from "./held-folder.ts";
import { readText } from "./process-identity.ts";
import { sortFiles } from "../own-files.ts";

/** A directory, and the path by which this process reaches it. */
export interface Place {
  readonly directory: string;
  readonly at: string;
}

/** The paths in a directory through which it may share files. */
interface Links {
  /** The folders that are symbolic links or mount points. */
  readonly folders: readonly string[];
  /** The folders that name an owner. A link or a mount in another directory may lead to them. */
  readonly marked: readonly string[];
  /** The files that are written in place, and that have a second name. */
  readonly files: readonly string[];
}

/** The real paths of mount points, by their last name. */
type MountPoints = ReadonlyMap<string, readonly string[]>;

/**
 * Makes a directory the owner of the folders that it links to.
 * @param claim keeps out a running process whose directory this one cannot see
 * @throws FatalError("config") if another directory may write the same files.
 */
export async function takeLinkedFolders(
  place: Place,
  claim: (folder: string) => Promise<void>,
): Promise<void> {
  const links = await linksIn(place);
  const [file] = links.files;
  if (file !== undefined) throw sharedFile(place, file);

  const folders = new Set([...links.folders, ...links.marked]);
  for (const folder of folders) {
    const owner = await otherOwnerOf(place, folder);
    if (owner !== undefined) throw sharedFolder(place, folder, owner);
  }
  for (const folder of folders) await claim(folder);
  for (const folder of folders) await markAsOwn(place.at, folder);
}

/**
 * Writes a data directory's path into it. A copy takes that along, and so names its original even
 * if the link was made after the original's last start.
 */
export function markDataDirectory(at: string): Promise<void> {
  return markAsOwn(at, ".");
}

/** Returns a path through which the directory may share files with another, if it has one. */
export async function firstLinkIn(place: Place): Promise<string | undefined> {
  const { files, folders } = await linksIn(place);
  return [...folders, ...files].map((name) => path.join(place.directory, name))[0];
}

/** Skips what cannot be read, because one broken log must not keep the others from starting. */
async function linksIn({ at }: Place): Promise<Links> {
  const list = (folder: string) => fs.readdir(folder).catch(() => undefined);
  const { folders, foreign, own } = await sortFiles({ list }, at);
  const others = new Set(foreign);
  const mounts = await mountPoints();

  const matching = async (paths: readonly string[], test: (one: string) => Promise<boolean>) => {
    const results = await Promise.all(paths.map((one) => test(one).catch(() => false)));
    return paths.filter((_, index) => results[index]).map((one) => path.relative(at, one));
  };
  return {
    folders: await matching(folders, (folder) => isLinkOrMount(folder, mounts)),
    marked: folders
      .filter((folder) => others.has(join(folder, LINK_OWNER_FILE)))
      .map((folder) => path.relative(at, folder)),
    files: await matching(writtenInPlace(own), hasSecondName),
  };
}

/** Returns each log's hard state and newest segment. Backups may have links to older segments. */
function writtenInPlace(files: readonly string[]): readonly string[] {
  const sorted = files.toSorted();
  const states = sorted.filter((one) => pairOf(HARD_STATE_FILE).includes(path.basename(one)));
  const segments = sorted.filter(
    (one) => one.endsWith(".log") && path.basename(path.dirname(one)) === LOG_DIRECTORY,
  );
  const newest = new Map(segments.map((one) => [path.dirname(one), one]));
  return [...states, ...newest.values()];
}

async function isLinkOrMount(folder: string, mounts: MountPoints): Promise<boolean> {
  const own = await fs.lstat(folder);
  if (own.isSymbolicLink() || own.dev !== (await fs.stat(path.dirname(folder))).dev) return true;
  return mounts.get(path.basename(folder))?.includes(await fs.realpath(folder)) ?? false;
}

/** Only this list of Linux shows a bind mount that stays on the device of its parent. */
async function mountPoints(): Promise<MountPoints> {
  const lines = (await readText("/proc/self/mountinfo"))?.split("\n") ?? [];
  const points = lines
    .flatMap((line) => line.split(" ")[4] ?? [])
    .map((point) => point.replace(/\\([0-7]{3})/g, (_, code: string) => fromOctal(code)));
  return Map.groupBy(points, (point) => path.basename(point));
}

function fromOctal(code: string): string {
  return String.fromCodePoint(Number.parseInt(code, 8));
}

async function hasSecondName(file: string): Promise<boolean> {
  const own = await fs.lstat(file);
  return own.isSymbolicLink() || own.nlink > 1;
}

/**
 * Returns another data directory in which `name` leads to the same folder. It tries the one that
 * the folder names as its owner, the one that this directory may be a copy of, and the one in which
 * the folder really lies.
 */
async function otherOwnerOf({ at }: Place, name: string): Promise<string | undefined> {
  const folder = await fs.realpath(path.join(at, name));
  const around = path.join(folder, ...name.split(path.sep).map(() => ".."));

  for (const other of [await ownerIn(folder), await ownerIn(at), around]) {
    if (other === undefined || (await isSame(other, at))) continue;
    const identities = pairOf(IDENTITY_FILE).map((file) => statOf(path.join(other, file)));
    const hasIdentity = (await Promise.all(identities)).some((one) => one !== undefined);
    if (hasIdentity && (await isSame(path.join(other, name), folder))) return other;
  }
  return undefined;
}

function ownerIn(folder: string): Promise<string | undefined> {
  return fs.readFile(path.join(folder, LINK_OWNER_FILE), "utf8").then(
    (text) => text.replace(/\n$/, "") || undefined,
    () => undefined,
  );
}

async function markAsOwn(at: string, name: string): Promise<void> {
  const folder = path.join(at, name);
  const owner = await fs.realpath(at);
  if ((await ownerIn(folder)) === owner) return;

  // A node must start on a full disk, so that space can be freed.
  await fs
    .writeFile(path.join(folder, LINK_OWNER_FILE), `${owner}\n`, { mode: 0o600, flush: true })
    .catch(() => undefined);
}

async function isSame(one: string, other: string): Promise<boolean> {
  const [first, second] = await Promise.all([statOf(one), statOf(other)]);
  return first !== undefined && second !== undefined && inodeIn(first) === inodeIn(second);
}

/** A directory that has moved may have left a path that its new user cannot even look at. */
function statOf(name: string): Promise<BigIntStats | undefined> {
  return fs.stat(name, { bigint: true }).catch(() => undefined);
}

function sharedFile({ directory }: Place, name: string): FatalError {
  return new FatalError(
    "config",
    `${path.join(directory, name)} is linked with another file, as after cp -al, so a write ` +
      `would change both (nothing was changed); next: copy ${directory} with cp -RL and use that ` +
      "copy in its place, or delete the linked copy if you do not need it",
  );
}

function sharedFolder({ directory }: Place, name: string, owner: string): FatalError {
  return new FatalError(
    "config",
    `${path.join(directory, name)} leads to the same folder as ${path.join(owner, name)}, so a ` +
      `write would change both (nothing was changed); next: make a full copy with cp -RL, or, if ` +
      `${directory} replaces ${owner} for good, rename ${owner}`,
  );
}
