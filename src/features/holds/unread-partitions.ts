import { partitionOf } from "../../common/partition-name.ts";
import { joinNames } from "../../common/text/event-text.ts";
import { topicOf } from "../../common/topics.ts";
import type { FeatureContext } from "../context.ts";
import {
  hasPositionIn,
  readsWholeTopic,
  type TopicConsumer,
  type TopicConsumers,
} from "./topic-consumers.ts";

/** A program that is starting, or a partition that is new, needs less time than this. */
const LASTING_MS = 30_000;
const NAMES_SHOWN = 3;

/**
 * Finds the groups and queues that leave out partitions with records. The leader of partition 0
 * does that for the whole topic.
 */
export class UnreadPartitions {
  readonly #context: FeatureContext;
  readonly #consumers: TopicConsumers;
  /** For each consumer and each partition that it leaves out, the time since which it does so. */
  #sinceMs = new Map<string, number>();
  #problem: string | undefined;

  constructor(context: FeatureContext, consumers: TopicConsumers) {
    this.#context = context;
    this.#consumers = consumers;
  }

  get problem(): string | undefined {
    return this.#context.leader.role === "leader" ? this.#problem : undefined;
  }

  check(): void {
    const { clock, leader, logRef, neighbour } = this.#context;
    const reports = leader.role === "leader" && partitionOf(logRef.name).partition === 0;
    const partitions = reports ? this.#consumers.partitions : [];
    const withRecords = partitions.flatMap(({ id, name }, partition) => {
      const { isCurrent, state } = neighbour(id) ?? {};
      const hasRecords = isCurrent && state && state.highWatermark > state.logStartOffset;
      return hasRecords ? [{ name, partition }] : [];
    });

    const consumers = this.#consumers.all(partitions);
    const ofSinglePartitions = consumers.filter((one) => !readsWholeTopic(one)).flat();
    const shared = new Set(ofSinglePartitions.map(({ kind, partition }) => `${kind} ${partition}`));
    // Programs that each name one partition may cover the topic together, under several names.
    const reads = (consumer: TopicConsumer, partition: number): boolean =>
      readsWholeTopic(consumer)
        ? hasPositionIn(consumer, partition)
        : shared.has(`${consumer[0].kind} ${partition}`);

    const nowMs = clock.nowMs();
    const before = this.#sinceMs;
    this.#sinceMs = new Map();
    const texts = consumers.flatMap((consumer) => {
      const unread = withRecords.filter(({ partition }) => {
        if (reads(consumer, partition)) return false;
        const gap = `${partition} ${consumer[0].key}`;
        return nowMs >= this.#sinceMs.getOrInsert(gap, before.get(gap) ?? nowMs) + LASTING_MS;
      });
      const names = unread.map(({ name }) => name);
      return names.length === 0
        ? []
        : `${this.#nameOf(consumer)} does not read ${shortList(names)}`;
    });

    const more = texts.length > NAMES_SHOWN ? [`nor do ${texts.length - NAMES_SHOWN} more`] : [];
    this.#problem = [...texts.slice(0, NAMES_SHOWN), ...more].join("; ") || undefined;
  }

  /** Not every reader of the status may see an encrypted name, or the names in other logs. */
  #nameOf([{ isEncrypted, kind, log, name }]: TopicConsumer): string {
    if (topicOf(log.name) !== topicOf(this.#context.logRef.name)) return `a ${kind} of another log`;
    return isEncrypted ? `a ${kind}` : `the ${kind} ${JSON.stringify(name())}`;
  }
}

function shortList(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN;
  return joinNames(more > 0 ? [...names.slice(0, NAMES_SHOWN), `${more} more`] : names);
}
