// This file decides in which partition of a topic a named producer's record belongs. Each partition
// recognizes repeats by itself, so a repeat must go where its first copy went, also after the topic
// was extended. docs/internals/wire.md#named-producers-on-a-topic has the whole protocol.
import { LogError } from "./errors.ts";
import { logSuffix, nameInCommand } from "./log-hints.ts";
import { partitionName, type TopicName } from "./partition-name.ts";
import { partitionForKey } from "./partitioner.ts";

/** From this sequence on, the records are hashed over this many partitions. */
export interface RoutingStep {
  readonly sequence: number;
  readonly partitions: number;
}

/** What partition 0 stores about a name that appends to a topic with several partitions. */
export interface TopicProgress {
  /** In rising order. The sequences before the first step are all in partition 0. */
  readonly steps: readonly RoutingStep[];
  /** All records with lower sequences are stored. Some higher ones may be stored too. */
  readonly storedBelow: number;
  /**
   * True if the name has no gaps, and its program writes to one partition at a time. Then all
   * records up to the highest sequence of any partition are stored.
   */
  readonly inOrder?: boolean | undefined;
}

/**
 * Returns the progress with which a program begins, once it has opened the name in all partitions.
 * @param ends for each partition, the sequence after the last one that it has
 */
export function progressAtOpening(
  stored: TopicProgress | null | undefined,
  ends: readonly number[],
): TopicProgress {
  if (!stored) return { steps: [], storedBelow: ends[0] ?? 0 };
  const { inOrder, steps, storedBelow } = stored;
  return { steps, storedBelow: inOrder === true ? Math.max(storedBelow, ...ends) : storedBelow };
}

/** Returns how many partitions the name's newest records are spread over. */
export function partitionsOfName(progress: TopicProgress | null | undefined): number {
  return progress?.steps.at(-1)?.partitions ?? 1;
}

/**
 * Returns the partition of a named producer's record. The name stands in for a missing key. To
 * spread such records by their sequences would tear apart batches that must be written whole.
 */
export function partitionForSequence(
  name: string,
  { steps }: TopicProgress,
  sequence: number,
  key: string | Uint8Array | null | undefined,
): number {
  const step = steps.findLast((one) => one.sequence <= sequence);
  return step === undefined ? 0 : partitionForKey(key ?? name, step.partitions);
}

/**
 * Returns the progress to store before the first append, once the name is open in all partitions.
 * New partitions take part from a sequence on that no partition can have.
 * @param ends for each partition, the sequence after the last one that it has or may get
 * @throws LogError SEQUENCE_CONFLICT if a new partition has other records under the name
 */
export function progressOver(
  topic: TopicName,
  name: string,
  progress: TopicProgress,
  ends: readonly number[],
): TopicProgress {
  const before = partitionsOfName(progress);
  const foreign = ends.findIndex((end, partition) => partition >= before && end > 0);
  if (foreign >= 0) throw usedAlone(topic, name, foreign);

  const { steps, storedBelow } = progress;
  if (ends.length <= before) return { steps, storedBelow };
  const sequence = Math.max(storedBelow, steps.at(-1)?.sequence ?? 0, ...ends);
  return { steps: [...steps, { sequence, partitions: ends.length }], storedBelow };
}

/**
 * Returns the sequence with which a partition gets its share of a batch. An entry counts its
 * records on from that number, and the partition must end up just after the share's last record.
 */
export function sequenceOfShare(lastSequence: number, recordCount: number): number {
  return lastSequence + 1 - recordCount;
}

/**
 * Joins the stored progress with a report, which may be late. Only the report says `inOrder`,
 * because a program that does not know of it may leave gaps.
 */
export function laterProgress(one: TopicProgress | undefined, other: TopicProgress): TopicProgress {
  const { steps } = one && partitionsOfName(one) >= partitionsOfName(other) ? one : other;
  const storedBelow = Math.max(one?.storedBelow ?? 0, other.storedBelow);
  return { ...(other.inOrder === true && { inOrder: true }), steps, storedBelow };
}

/** Reads a progress from JSON or a request, with sorted keys. Undefined if it is not valid. */
export function progressOf(value: unknown): TopicProgress | undefined {
  const { inOrder, steps: given, storedBelow } = (value ?? {}) as Record<string, unknown>;
  if (!Array.isArray(given) || given.length === 0 || !isAtLeast(storedBelow, 0)) return undefined;

  const steps: RoutingStep[] = [];
  for (const step of given) {
    const { partitions, sequence } = (step ?? {}) as Record<string, unknown>;
    const before = steps.at(-1) ?? { partitions: 1, sequence: 0 };
    if (!isAtLeast(partitions, before.partitions + 1)) return undefined;
    if (!isAtLeast(sequence, before.sequence)) return undefined;
    steps.push({ partitions, sequence });
  }
  return { ...(inOrder === true && { inOrder }), steps, storedBelow };
}

function isAtLeast(value: unknown, least: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= least;
}

function usedAlone(topic: TopicName, name: string, partition: number): LogError {
  const log = partitionName(topic, partition);
  return new LogError("SEQUENCE_CONFLICT", `"${name}" has appended to ${log} alone before`, {
    hint:
      `go on with ${log}, or take another name for the whole topic; after ` +
      `\`balsa producer delete ${nameInCommand(name)}${logSuffix(topic)}\`, ` +
      "repeats are stored again",
  });
}
