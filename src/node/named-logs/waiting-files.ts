import { sequenceOf } from "../../common/log-id.ts";
import type { Cancel } from "../../common/platform.ts";
import { topicOf } from "../../common/topics.ts";
import { join, LOGS_DIRECTORY } from "../../storage/disk/layout.ts";
import type { DirectorySpace } from "../../storage/disk/reserve.ts";
import type { NamedDirectories } from "../../storage/named-directories.ts";
import type { LocalLog } from "../local-log.ts";
import { keyPrefixOf, PREFIX_LENGTH } from "./incoming-log.ts";

/** A running command uses its files on every node more often than this. */
export const ABANDONED_MS = 60_000;
/** Abandoned files wait at most this long for a repetition of their command. */
export const UNCLAIMED_MS = 86_400_000;
const SWEEP_EVERY_MS = 10_000;

/** The latest use of a directory. Each use makes a new object. */
interface Use {
  readonly atMs: number;
  /** The node's erasures at the first use. Undefined if that was before this process began. */
  readonly erasures: string | undefined;
}

/**
 * Decides how long the files of a restore or a copy wait for their log
 * (docs/internals/logs.md#files-that-no-log-claims).
 */
export class WaitingFiles {
  readonly #defaultLog: LocalLog;
  readonly #named: NamedDirectories;
  readonly #space: DirectorySpace;
  readonly #namedLogs: () => readonly LocalLog[];
  readonly #uses = new Map<string, Use>();
  /** The keys of the log that this node is publishing. */
  #held: readonly string[] = [];
  #cancelSweep: Cancel | undefined;
  #isStopped = false;

  constructor(
    defaultLog: LocalLog,
    named: NamedDirectories,
    space: DirectorySpace,
    namedLogs: () => readonly LocalLog[],
  ) {
    this.#defaultLog = defaultLog;
    this.#named = named;
    this.#space = space;
    this.#namedLogs = namedLogs;
  }

  /** Call it when the directories on the disk are known. */
  start(): void {
    const atMs = this.#defaultLog.context.clock.nowMs();
    for (const key of this.#keys) this.#uses.set(key, { atMs, erasures: undefined });
    if (this.#uses.size > 0) this.#sweepLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelSweep?.();
  }

  /** Names the directories that no command uses any more. */
  get problem(): string | undefined {
    const abandoned = this.#keys.filter((key) => this.#isAbandoned(key));
    if (abandoned.length === 0) return undefined;

    // One pattern covers all partitions of a log.
    const logs = join(this.#defaultLog.context.options.dataDirectory, LOGS_DIRECTORY);
    const patterns = new Set(abandoned.map((key) => join(logs, `${key.slice(0, PREFIX_LENGTH)}*`)));
    return `an unfinished restore or copy of a log has left records in ${[...patterns].join(", ")}`;
  }

  use(key: string): void {
    const { erasures } = this.#uses.get(key) ?? { erasures: this.#erasures() };
    this.#uses.set(key, { atMs: this.#defaultLog.context.clock.nowMs(), erasures });
    this.#sweepLater();
  }

  /** Keeps these directories while this node proposes their log. It proposes one at a time. */
  hold(keys: readonly string[]): Disposable {
    this.#held = keys;
    return {
      [Symbol.dispose]: () => {
        this.#held = [];
        for (const key of keys) this.use(key);
      },
    };
  }

  /**
   * Deletes these directories, except those that a log needs or may still need.
   *
   * Only a leader that has the files proposes their log, and it holds them until the entry is
   * committed or its term has ended. A linearizable read that begins after that shows the entry,
   * unless it will never be committed. So a directory must stay unused from before the read.
   * @throws LogError if no majority answers
   */
  async release(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return;
    const before = new Map(keys.map((key) => [key, this.#uses.get(key)]));
    await this.#defaultLog.replica().reader.gate.pass();
    if (this.#isStopped) return;

    const isUnused = (key: string) => before.has(key) && before.get(key) === this.#uses.get(key);
    await this.#named.incoming.discard((key) => isUnused(key) && !this.#isNeeded(key));
    this.#forgetGone(keys);
  }

  get #keys(): readonly string[] {
    return [...this.#named.incoming.steps.keys()];
  }

  get #catalogue() {
    return this.#defaultLog.recoveredReplica?.state.catalogue;
  }

  #isNeeded(key: string): boolean {
    // A node whose disk is nearly full opens a new log only later.
    const { created, logs } = this.#named.list;
    const isAwaited = this.#catalogue?.logs.some(
      ({ id, origin }) =>
        origin?.key === key && (logs.get(id) === "creating" || sequenceOf(id) > created),
    );
    return isAwaited === true || this.#held.includes(key);
  }

  #idleMs(key: string): number {
    const nowMs = this.#defaultLog.context.clock.nowMs();
    return nowMs - (this.#uses.get(key)?.atMs ?? nowMs);
  }

  #isAbandoned(key: string): boolean {
    return this.#idleMs(key) >= ABANDONED_MS && !this.#isNeeded(key);
  }

  /**
   * Returns a text that changes with each purge and each deletion of a log. The node does not know
   * which log the waiting files are of, so they may have what any of these was to erase.
   */
  #erasures(): string {
    const purges = this.#namedLogs().map((log) => log.recoveredReplica?.state.purge?.index ?? 0);
    const deletions = this.#catalogue?.deletions?.count ?? 0;
    return `${deletions} ${purges.reduce<number>((sum, one) => sum + one, 0)}`;
  }

  #forgetGone(keys: Iterable<string>): void {
    for (const key of keys) if (!this.#named.incoming.steps.has(key)) this.#uses.delete(key);
  }

  #sweepLater(): void {
    if (this.#isStopped) return;
    const { context, unexpected } = this.#defaultLog;
    const sweep = async (): Promise<void> => {
      await this.#sweep().catch((thrown: unknown) => this.#isStopped || unexpected(thrown));
      this.#cancelSweep = undefined;
      if (this.#uses.size > 0) this.#sweepLater();
    };
    this.#cancelSweep ??= context.scheduler.after(SWEEP_EVERY_MS, () => void sweep());
  }

  async #sweep(): Promise<void> {
    await this.#named.incoming.forgetDeleted();
    this.#forgetGone(this.#uses.keys());
    const abandoned = this.#keys.filter((key) => this.#isAbandoned(key));
    if (abandoned.length === 0) return;

    const isLow = !(await this.#space.hasRoomFor(0));
    const erasures = this.#erasures();
    const taken = this.#catalogue?.logs.map(({ name }) => keyPrefixOf(topicOf(name))) ?? [];
    const isUseless = (key: string): boolean =>
      isLow ||
      this.#idleMs(key) >= UNCLAIMED_MS ||
      this.#uses.get(key)?.erasures !== erasures ||
      taken.some((prefix) => key.startsWith(prefix));
    await this.release(abandoned.filter((key) => this.#isAbandoned(key) && isUseless(key)));
  }
}
