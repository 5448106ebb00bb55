import { LogIndex, Offset } from "../../src/common/brand.ts";
import type {
  MaintenanceApi,
  SegmentRetention,
  SegmentSelection,
  SnapshotReport,
  SnapshotStatus,
} from "../../src/features/maintenance/maintenance-api.ts";
import type { SettingsApi } from "../../src/replica/replica-api.ts";
import { DEFAULT_LOG_SETTINGS, type LogSettings } from "../../src/statemachine/settings.ts";

/** A fake of the maintenance and the settings. It records calls, and the test sets its state. */
export class FakeMaintenance implements MaintenanceApi {
  readonly calls: string[] = [];
  readonly unprocessed = () => undefined;
  readonly oldestJob = () => undefined;
  current: LogSettings = DEFAULT_LOG_SETTINGS;
  segments: readonly SegmentRetention[] = [];
  snapshot: SnapshotStatus = { index: LogIndex(0), checkpoints: [], corrupt: [], transfers: [] };
  /** If set, every change throws this error. */
  refuse: Error | undefined;

  readonly settings: SettingsApi = {
    current: () => this.current,
    change: async (changes) => {
      this.#called("changeSettings");
      this.current = { ...this.current, ...changes };
      return this.current;
    },
    check: () => undefined,
  };

  measureOldestRecord(): Promise<void> {
    return Promise.resolve();
  }

  diskBytes(): number {
    return 0;
  }

  async trim(beforeOffset: Offset): Promise<Offset> {
    this.#called(`trim ${beforeOffset}`);
    return beforeOffset;
  }

  async triggerSnapshot(): Promise<LogIndex> {
    this.#called("triggerSnapshot");
    return this.snapshot.index;
  }

  async snapshotAndClean(waitMs: number): Promise<SnapshotReport> {
    this.#called(`snapshotAndClean ${waitMs}`);
    const cleanup = {
      deletedSegments: 1,
      deletedBytes: 90,
      compactedBytes: 0,
      freedBytes: 90,
      keptSegments: 0,
      keptBytes: 0,
      reason: "deleted",
      explanation: "",
    } as const;
    return { index: this.snapshot.index, offset: Offset(0), snapshot: "taken", cleanup };
  }

  async roll(): Promise<LogIndex> {
    this.#called("roll");
    return LogIndex(1);
  }

  async upgrade(): Promise<number> {
    this.#called("upgrade");
    return 2;
  }

  retentionStatus(select: SegmentSelection = (all) => all): readonly SegmentRetention[] {
    const chosen = new Set(select(this.segments.map(({ segment }) => segment)));
    return this.segments.filter(({ segment }) => chosen.has(segment));
  }

  snapshots(): SnapshotStatus {
    return this.snapshot;
  }

  #called(what: string): void {
    if (this.refuse !== undefined) throw this.refuse;
    this.calls.push(what);
  }
}
