import { partitionHandle } from "../../client/topics/partition-handle.ts";
import type { Client, Log } from "../../client/index.ts";
import { messageAbout } from "../../common/log-hints.ts";
import type { LogSettings } from "../../common/log-settings.ts";
import { topicOf } from "../../common/topics.ts";
import type { SnapshotResult } from "../../common/scene/scene.ts";
import { RequestError, type SnapshotSource } from "../../view/server.ts";
import { snapshotAnswer } from "../../view/snapshot-answer.ts";
import { leaderErrorOf } from "./request-error.ts";

const LIMIT = { timeoutMs: 10_000 } as const;

const READ_ONLY =
  "this web UI can only look: take a snapshot with `balsa snapshot trigger`, " +
  "or use the web UI that `balsa cluster up` serves";

const DEMO_NAME = "snapshot-demo";
/** These records fill a few segments, and are few enough to be drawn one by one. */
const DEMO_RECORDS = 15;
const DEMO_KEYS = 3;

/** The nodes' own defaults must neither prevent the compaction nor begin it before the click. */
const DEMO_SETTINGS: Partial<LogSettings> = {
  cleanupPolicy: "compact",
  compactionStrategy: "key",
  segmentBytes: 512,
  minCompactionLagMs: 0,
  maxCompactionLagMs: null,
  snapshotMaxRecordBytes: 1 << 20,
  snapshotMaxIntervalMs: 3_600_000,
  keyIndex: false,
  remoteStorageEnable: false,
};

/** Takes snapshots for the page. It changes the settings of no log. */
export class LiveSnapshots implements SnapshotSource {
  readonly #connect: () => Promise<Client>;
  readonly #mayChange: boolean;
  /** The log that this object has created. Any other log is the user's, whatever its name. */
  #demo: { readonly name: string; readonly id: string | null } | undefined;
  #preparing: Promise<{ readonly log: string }> | undefined;

  constructor(connect: () => Promise<Client>, mayChange: boolean) {
    this.#connect = connect;
    this.#mayChange = mayChange;
  }

  take(log: string): Promise<SnapshotResult> {
    return this.#withClient(log, async (client) => {
      // The page shows one partition, so the others are left alone.
      const taken = await partitionHandle(client, log).admin.triggerSnapshot(LIMIT);
      const { deletedSegments, reason } = taken.cleanup ?? {};
      const isPending = reason === "in progress" || reason === "follower";
      return {
        text: snapshotAnswer(log, taken),
        freesNothing: deletedSegments === 0 && !isPending,
      };
    });
  }

  /** Calls at the same time share one log. */
  prepareDemoLog(): Promise<{ readonly log: string }> {
    this.#preparing ??= this.#withClient(undefined, async (client) => {
      const log = await this.#demoLog(client);
      // Each record gets an entry of its own, because a batch never spans two segments.
      const producer = log.producer({ batchRecords: 1 });
      await Promise.all(
        Array.from({ length: DEMO_RECORDS }, (_, at) =>
          producer.append({ key: `demo-${at % DEMO_KEYS}`, value: `value ${at}` }, LIMIT),
        ),
      );
      return { log: log.name };
    }).finally(() => (this.#preparing = undefined));
    return this.#preparing;
  }

  async #demoLog(client: Client): Promise<Log> {
    const logs = await client.logs.list(LIMIT);
    const own = logs.find(({ id }) => id === this.#demo?.id);
    if (own !== undefined) return client.log(own.name, { id: own.id ?? undefined });
    let name = DEMO_NAME;
    const taken = new Set<string>(logs.map((log) => topicOf(log.name)));
    for (let number = 2; taken.has(name); number++) name = `${DEMO_NAME}-${number}`;
    const log = await client.logs.create(name, DEMO_SETTINGS, LIMIT);
    this.#demo = await client.logs.describe(name, LIMIT);
    return log;
  }

  async #withClient<T>(log: string | undefined, work: (client: Client) => Promise<T>): Promise<T> {
    if (!this.#mayChange) throw new RequestError(403, messageAbout(log, READ_ONLY));
    try {
      await using client = await this.#connect();
      return await work(client);
    } catch (thrown) {
      throw leaderErrorOf(thrown, log);
    }
  }
}
