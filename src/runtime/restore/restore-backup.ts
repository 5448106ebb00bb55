import type { NodeId } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { timeText } from "../../common/event-text.ts";
import { DEFAULT_LOG_NAME, type NamedLog } from "../../common/log-id.ts";
import { type Random, randomHex } from "../../common/ports.ts";
import {
  applyCatalogue,
  type Catalogue,
  EMPTY_CATALOGUE,
  isCatalogueControl,
  type LogDescriptor,
} from "../../statemachine/catalogue.ts";
import type { Control } from "../../statemachine/control.ts";
import { stopsOfGroups } from "../../statemachine/cursors.ts";
import { checkControl, type StateImage } from "../../statemachine/log-state.ts";
import { type Backup, logsOf } from "../../storage/backup/backup-folder.ts";
import {
  type BackupPlace,
  controlsCutOff,
  type LogContents,
  readContents,
  restoreLog,
  type RestorePoint,
} from "../../storage/backup/restore-log.ts";
import { IDENTITY_FORMAT, initialChain } from "../../storage/disk/identity.ts";
import { namedLogPath } from "../../storage/disk/layout.ts";
import { LOG_LIST_FORMAT, readyList } from "../../storage/disk/log-list.ts";
import { writeRecord } from "../../storage/disk/paired-record.ts";
import type { WriteAheadLog } from "../../storage/index.ts";
import type { ClusterIdentity, StampInput, Voter } from "../../storage/types.ts";
import { foundingOf, leaderInTurn } from "../logs/log-founding.ts";
import { controlEntry, stoppedText } from "../offline-entries.ts";
import { deriveImage } from "../replica/maintenance/checkpoints.ts";
import { newMembers, retentionWarning, trimToStart, withoutRetention } from "./added-entries.ts";

interface RestoreOptions extends BackupPlace {
  readonly backup: Backup;
  /** Absent: the end of the backup. */
  readonly to?: RestorePoint | undefined;
  /** The name of the log that ends at `to`; absent: all do. */
  readonly log?: string | undefined;
  /** The members of the new cluster, and their data directories, which must be empty. */
  readonly nodes: readonly { readonly nodeId: NodeId; readonly path: string }[];
  readonly random: Random;
  /** Turns retention off. */
  readonly keepAll?: boolean;
  /** The time, for a warning about records that retention is going to delete. */
  readonly wallMs?: number;
}

export interface Restored {
  readonly clusterId: string;
  /** Of the default log. */
  readonly end: LogContents["end"];
  readonly logs: readonly (NamedLog & Pick<LogContents, "end">)[];
  /** What the operator must know, one sentence each. */
  readonly notes: readonly string[];
}

/**
 * Makes the data directories of a new cluster that begins with the logs of a backup. All entries
 * keep index, offset, term and time, and all logs their ids and first chain values. The cluster has
 * a new id and new disk ids, so that no node of the old one can join it
 * (docs/internals/formats.md).
 *
 * A directory gets its identity last: a node refuses to start in one that is not complete.
 * @throws FatalError("corruption") naming a corrupt file of the backup, FatalError("config") when a
 *   directory is not empty, or when the backup does not reach back to `to`
 */
export async function restoreBackup(options: RestoreOptions): Promise<Restored> {
  const { fileSystem, nodes } = options;
  for (const { path } of nodes) {
    const [name] = ((await fileSystem.list(path)) ?? []).filter((one) => one !== "lost+found");
    if (name !== undefined)
      throw new FatalError("config", `${path} is not empty (${name}): nothing was changed`);
  }
  const contents = await readLogs(options);
  const controls = await catalogueCutOff(options, contents.get("") as LogContents);
  return new Restore(options, contents, controls).run();
}

/** By the ids of the logs; "" is the default log. */
async function readLogs(options: RestoreOptions): Promise<ReadonlyMap<string, LogContents>> {
  const { backup } = options;
  const all = new Map<string, LogContents>();
  for (const log of logsOf(backup)) {
    const { id = "", name = DEFAULT_LOG_NAME, start } = log;
    const to = (options.log ?? name) === name ? options.to : undefined;
    const contents = await readContents(options, log, to);
    const since = start.timestamp === 0 ? "after that point" : timeText(start.timestamp);
    // A named log may be younger than `to`: it comes back empty.
    if (contents === undefined || (contents.end.index === 0 && id === ""))
      throw new FatalError(
        "config",
        `${id === "" ? "" : `the log ${name} in `}the backup ${backup.id} begins at offset ` +
          `${start.offset}, ${since}: choose a later point, or an older backup`,
      );
    all.set(id, contents);
  }
  return all;
}

/** The default log may end early, but its catalogue does not: these entries are appended again. */
async function catalogueCutOff(
  options: RestoreOptions,
  contents: LogContents,
): Promise<readonly Control[]> {
  if (options.backup.logs === undefined) return [];
  const controls: Control[] = [];
  for await (const frame of controlsCutOff(options, contents)) {
    const control = checkControl(frame);
    if (control === undefined) continue;
    if (control.control === "version" || isCatalogueControl(control)) controls.push(control);
  }
  return controls;
}

/** Writes the directories. Each gets the same entries, for they follow from the backup alone. */
class Restore {
  readonly #options: RestoreOptions;
  readonly #contents: ReadonlyMap<string, LogContents>;
  readonly #cutOff: readonly Control[];
  readonly #cluster: ClusterIdentity;
  readonly #notes = new Set<string>();
  /** That of the new cluster, once its default log is written. */
  #catalogue = EMPTY_CATALOGUE;

  constructor(
    options: RestoreOptions,
    contents: ReadonlyMap<string, LogContents>,
    cutOff: readonly Control[],
  ) {
    const { backup, nodes, random } = options;
    this.#options = options;
    this.#contents = contents;
    this.#cutOff = cutOff;
    const voters = nodes.map(({ nodeId }) => ({ nodeId, diskId: randomHex(random, 16) }));
    const clusterId = randomHex(random, 16);
    const cluster = { clusterId, voters, formed: true, initialVersion: backup.clusterVersion };
    this.#cluster = { ...cluster, firstChain: this.#of("").firstChain ?? initialChain(cluster) };
  }

  async run(): Promise<Restored> {
    const { fileSystem, nodes } = this.#options;
    const { clusterId, voters } = this.#cluster;
    for (const [at, { path }] of nodes.entries()) {
      await fileSystem.makeDirectory(path);
      const lock = await fileSystem.lock(path);
      try {
        await this.#writeNode(path, voters[at] as Voter);
      } finally {
        await lock.release();
      }
    }
    const logs = this.#catalogue.logs.map(({ id, name }) => ({ id, name, end: this.#of(id).end }));
    return { clusterId, end: this.#of("").end, logs, notes: [...this.#notes] };
  }

  #of(id: string): LogContents {
    return this.#contents.get(id) as LogContents;
  }

  async #writeNode(path: string, node: Voter): Promise<void> {
    const { fileSystem } = this.#options;
    const cluster = this.#cluster;
    await this.#writeLog(path, cluster, undefined);
    const { created, logs } = this.#catalogue;
    for (const log of logs) {
      const directory = namedLogPath(path, log.id);
      const founding = foundingOf(log, cluster.clusterId);
      await this.#writeLog(directory, founding.cluster, log);
      await writeRecord(fileSystem, directory, IDENTITY_FORMAT, { ...node, ...founding });
    }
    const hasLogs = created > 0 || undefined;
    if (hasLogs) await writeRecord(fileSystem, path, LOG_LIST_FORMAT, readyList(created, logs));
    await writeRecord(fileSystem, path, IDENTITY_FORMAT, { ...node, cluster, hasLogs });
  }

  #writeLog(
    path: string,
    cluster: ClusterIdentity,
    named: LogDescriptor | undefined,
  ): Promise<void> {
    const { clusterVersion } = this.#options.backup;
    return restoreLog(this.#options, this.#of(named?.id ?? ""), {
      path,
      cluster,
      clusterVersion,
      addEntries: async (log, checkpoints) => {
        const origin = { voters: [], clusterVersion };
        const image = await deriveImage(log, checkpoints, origin, log.tail.last.index);
        const ofCatalogue = named === undefined ? this.#renewCatalogue(image.catalogue) : [];
        return [...ofCatalogue.map(controlEntry), ...this.#entriesFor(log, image, named)];
      },
    });
  }

  /** The catalogue gets the logs of the backup and no other, with the new nodes as founders. */
  #renewCatalogue(found: Catalogue = EMPTY_CATALOGUE): readonly Control[] {
    const { voters } = this.#cluster;
    const atEnd = this.#cutOff.filter(isCatalogueControl).reduce(applyCatalogue, found);
    const changes = atEnd.logs.map((log, at) => {
      const renewed = { ...log, voters, preferred: leaderInTurn(at, voters) };
      if (this.#contents.has(log.id)) return { control: "createLog", log: renewed } as const;
      return { control: "deleteLog", id: log.id } as const;
    });
    this.#catalogue = changes.reduce(applyCatalogue, atEnd);
    for (const { id, name } of [...found.logs, ...atEnd.logs])
      if (!this.#contents.has(id))
        this.#notes.add(
          `the log ${name} is not restored: it was created after the backup began, or deleted; ` +
            "then an older backup may have it",
        );
    for (const { id, name } of this.#options.backup.logs ?? [])
      if (!this.#has(id))
        this.#notes.add(`the log ${name} is not restored: it was deleted during the backup`);
    return [...this.#cutOff, ...changes];
  }

  #has(id: string): boolean {
    return id === "" || this.#catalogue.logs.some((log) => log.id === id);
  }

  #entriesFor(
    log: WriteAheadLog,
    image: StateImage,
    named: LogDescriptor | undefined,
  ): readonly StampInput[] {
    const { keepAll = false, nodes, wallMs = 0 } = this.#options;
    const logText = named === undefined ? "the log" : `the log ${named.name}`;
    const warning = keepAll ? undefined : retentionWarning(log, image, logText, wallMs);
    if (warning !== undefined) this.#notes.add(warning);
    const endOf = (id: string) => (this.#has(id) ? this.#of(id).end.offset : undefined);
    const stops = image.names === undefined ? [] : stopsOfGroups(image.names, endOf);
    if (stops.length > 0) this.#notes.add(stoppedText(named?.name, stops.length));
    const voters = nodes.map(({ nodeId }) => nodeId);
    return [
      ...newMembers(image, voters, named?.preferred ?? []),
      ...trimToStart(log, image),
      ...(keepAll ? withoutRetention(image) : []),
      ...stops.map(controlEntry),
    ];
  }
}
