import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { Pace } from "../../common/pace.ts";
import { topicOf } from "../../common/topics.ts";
import { Lookups } from "../../replica/reads/lookups.ts";
import type { NamedPosition } from "../../statemachine/positions.ts";
import type { FeatureContext } from "../context.ts";
import { hashOf } from "./position-names.ts";
import type { ReaderOf } from "./positions-api.ts";
import type { KafkaAttendance, KafkaSubscriptions } from "./kafka-groups-api.ts";

/** At most this many pairs of a group and a partition are watched. */
const MAX_WATCHED = 4096;

interface Watched {
  /**
   * Stands for the id of a position in lists and metrics. The ids of real positions are far higher.
   */
  readonly id: number;
  readonly sinceMs: number;
  /** The end of the partition when the group subscribed to it. */
  start?: number;
  /** Set while records wait for the group. */
  position?: AssumedPosition | undefined;
}

/** A position that the log does not store. */
export interface AssumedPosition {
  readonly named: NamedPosition;
  /** How long the group has been expected to commit there. */
  readonly attendedMs: number;
}

/**
 * Assumes positions for the Kafka groups that have never committed in a partition, so that their
 * stalls can be reported.
 *
 * A client does not tell its coordinator where it begins, and many begin at the end and rightly
 * commit nothing until a record arrives. So only the records since the subscription count, unless
 * the consumer keeps restarting or has fallen silent.
 */
export class UncommittedGroups {
  readonly #context: FeatureContext;
  readonly #lookups: Lookups;
  #watched = new Map<string, Watched>();
  #byId: ReadonlyMap<number, Watched> = new Map();
  #lastId = 0;

  constructor(context: FeatureContext) {
    this.#context = context;
    this.#lookups = new Lookups(context);
  }

  /** Returns the positions at which records waited at the latest `refresh`. */
  all(): readonly AssumedPosition[] {
    return [...this.#byId.values()].flatMap(({ position }) => position ?? []);
  }

  get(id: number): AssumedPosition | undefined {
    return this.#byId.get(id)?.position;
  }

  async refresh(
    subscriptions: KafkaSubscriptions | undefined,
    readerOf: ReaderOf,
    pace: Pace,
  ): Promise<void> {
    const watched = new Map<string, Watched>();

    for (const { attendance, group, source } of this.#uncommitted(subscriptions)) {
      if (watched.size === MAX_WATCHED) break;
      if (pace.isDue()) await pace.nextTurn();
      const { sinceMs } = attendance;
      const key = `${source} ${group}`;
      const known = this.#watched.get(key);
      const one: Watched = known?.sinceMs === sinceMs ? known : { id: ++this.#lastId, sinceMs };
      watched.set(key, one);

      const lookUp = async (): Promise<void> => {
        const found = await this.#assume(one, attendance, readerOf(source));
        one.position = found && {
          named: this.#positionOf(one, group, source, found.next),
          attendedMs: found.attendedMs,
        };
      };
      this.#lookups.start(one.id, lookUp, () => (one.position = undefined));
    }

    this.#watched = watched;
    this.#byId = new Map([...watched.values()].map((one) => [one.id, one]));
    await this.#lookups.waitBriefly();
  }

  /** Yields each partition to which a group subscribes without having a position in it. */
  *#uncommitted(
    subscriptions: KafkaSubscriptions | undefined,
  ): Iterable<{ attendance: KafkaAttendance; group: string; source: LogId }> {
    if (subscriptions === undefined) return;
    const { catalogue, positions } = this.#context.state;
    const topics = Map.groupBy([DEFAULT_LOG, ...catalogue.logs], (log): string =>
      topicOf(log.name),
    );

    for (const group of subscriptions.names()) {
      const placed = new Set(
        positions.withHash(hashOf("kafkaGroup", group)).map((one) => one.source),
      );
      for (const topic of subscriptions.topicsOf(group)) {
        const attendance = subscriptions.attendanceOf(group, topic);
        if (attendance === undefined) continue;
        for (const { id: source } of topics.get(topic) ?? []) {
          if (!placed.has(source)) yield { attendance, group, source };
        }
      }
    }
  }

  /** Returns undefined unless records wait for the group. */
  async #assume(
    watched: Watched,
    { troubledMs }: KafkaAttendance,
    reader: ReturnType<ReaderOf>,
  ): Promise<{ readonly next: number; readonly attendedMs: number } | undefined> {
    const attendedMs = this.#context.clock.nowMs() - watched.sinceMs;
    const sinceMs = this.#wallMsOf(watched);
    watched.start ??= await this.#lookups.turns.run(() => reader.offsetAtTime(sinceMs));

    const { highWatermark, logStartOffset } = await reader.offsets("local");
    const next = Math.max(watched.start, logStartOffset);
    if (next < highWatermark) return { next, attendedMs };
    const mayWait = troubledMs > 0 && logStartOffset < highWatermark;
    return mayWait ? { next: logStartOffset, attendedMs: troubledMs } : undefined;
  }

  #positionOf(watched: Watched, name: string, source: LogId, next: number): NamedPosition {
    const hash = hashOf("kafkaGroup", name);
    const named = { hash, name, encrypted: this.#context.state.encryptionKeys.length > 0 };
    const unused = { epoch: 0, holder: 0, latest: [] };
    const usedMs = this.#wallMsOf(watched);
    return { kind: "kafkaGroup", id: watched.id, ...named, source, next, usedMs, ...unused };
  }

  #wallMsOf({ sinceMs }: Watched): number {
    const { clock } = this.#context;
    return Math.round(clock.wallMs() - (clock.nowMs() - sinceMs));
  }
}
