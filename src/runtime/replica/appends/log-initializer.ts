import { SINCE_VERSION } from "../../../common/cluster-version.ts";
import { LogError } from "../../../common/errors.ts";
import type { Control } from "../../../statemachine/control.ts";
import { KeyChooser } from "../features/encryption/encryption.ts";
import { configuredSettings } from "../cluster-versions.ts";
import { originOf } from "../checkpoints/checkpoints.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { AppendCallback } from "./append-api.ts";

/** How soon the first settings are proposed again, if they were refused or had to wait. */
const SETTINGS_RETRY_MS = 200;

/** What the proposal queue does for {@link LogInitializer}. */
interface Queue {
  /** Proposes these entries as one group. `settle` receives the outcome of the last one. */
  propose(entries: readonly Control[], settle: AppendCallback): void;
  /** Checks again whether the leader can accept appends, or still has to begin the log. */
  retry(): void;
}

/** Begins a new log on its leader: it proposes the first key and the first settings. */
export class LogInitializer {
  readonly #context: ReplicaContext;
  readonly #queue: Queue;
  readonly #keys: KeyChooser;
  #settingsProposed = false;

  constructor(context: ReplicaContext, queue: Queue) {
    this.#context = context;
    this.#queue = queue;
    this.#keys = new KeyChooser(context);
  }

  /**
   * Proposes the first entries, unless this leader has done so already. The key must be named
   * before the first record, so the log waits until every member has the key.
   */
  begin(): void {
    if (this.#settingsProposed) return;
    this.#settingsProposed = true;

    const { leader, options, state } = this.#context;
    const key = this.#keys.next();
    if (key === "awaited") return this.#beginLater();

    const cannotWait =
      options.settings.retentionKeepUnprocessed &&
      state.clusterVersion < SINCE_VERSION.keepUnprocessed;
    const settings = {
      ...configuredSettings(options.settings, state.clusterVersion, new Set()),
      // The configuration asks to keep unprocessed records, which this cluster version cannot do.
      // So the size and age limits are turned off too, because they could delete such records.
      ...(cannotWait && { retentionBytes: undefined, retentionMs: undefined }),
    };

    const entry = { control: "settings", settings } as const;
    this.#queue.propose(key === undefined ? [entry] : [key, entry], (result) => {
      // The core refuses settings while a disk is full, for example.
      if (result instanceof LogError && leader.role === "leader") this.#beginLater();
    });
  }

  steppedDown(): void {
    this.#settingsProposed = false;
  }

  #beginLater(): void {
    const { leader, scheduler } = this.#context;
    const { term } = leader;
    scheduler.after(SETTINGS_RETRY_MS, () => {
      if (leader.term !== term) return;
      this.#settingsProposed = false;
      this.#queue.retry();
    });
  }
}

/**
 * Returns a message if the default log ignores the configured `max.compaction.lag.ms`. That happens
 * if the log was created at a cluster version without that setting.
 */
export function ignoredLag({ directory, options, state }: ReplicaContext): string | undefined {
  const lagMs = options.settings.maxCompactionLagMs;
  if (lagMs === undefined || state.settings?.maxCompactionLagMs !== undefined) return undefined;
  const { clusterVersion } = originOf(directory.identity.current);
  if (clusterVersion >= SINCE_VERSION.purges) return undefined;
  return (
    `the default log began at cluster version ${clusterVersion}, ` +
    `so it lacks the configured max.compaction.lag.ms=${lagMs}`
  );
}

/**
 * Returns a message that names the configured retention settings that the default log ignores,
 * because it began at a cluster version without them.
 */
export function ignoredRetention({
  directory,
  options,
  state,
}: ReplicaContext): string | undefined {
  const { retentionBytes, retentionKeepUnprocessed, retentionMs } = options.settings;
  const { settings } = state;
  if (!retentionKeepUnprocessed || settings?.retentionKeepUnprocessed !== false) return undefined;
  const { clusterVersion } = originOf(directory.identity.current);
  if (clusterVersion >= SINCE_VERSION.keepUnprocessed) return undefined;

  const lacking = ["retention.keep.unprocessed=true"];
  if (retentionBytes !== undefined && settings.retentionBytes === undefined) {
    lacking.push(`retention.bytes=${retentionBytes}`);
  }
  if (retentionMs !== undefined && settings.retentionMs === undefined) {
    lacking.push(`retention.ms=${retentionMs}`);
  }

  return (
    `the default log began at cluster version ${clusterVersion}, ` +
    `so it lacks the configured ${lacking.join(" ")}`
  );
}
