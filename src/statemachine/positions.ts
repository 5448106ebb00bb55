import type { LogIndex, Offset, Term } from "../common/brand.ts";
import { FIRST_NAMED_ID, type FrameHeader } from "../common/frame.ts";
import { kafkaSequenceAfter } from "../common/kafka-sequence.ts";
import { DEFAULT_LOG, isLogId, type LogId } from "../common/log-id.ts";
import { progressOf, type TopicProgress } from "../common/producer-routing.ts";
import { type Ciphertext, type Reencryption, replacementOf } from "./ciphertexts.ts";
import {
  type GenerationControl,
  generationControlOf,
  generationOf,
  type StoredGeneration,
  type StoredText,
  storedTextOf,
} from "./kafka-generations.ts";
import { KafkaUsage } from "./kafka-usage.ts";

/**
 * A log stores at most this many named producers, and this many consumer groups. Kafka groups have
 * their own limits.
 */
export const MAX_NAMES = 2048;
/**
 * When the table is full, a new named producer replaces one that was not used for this long (7
 * days). In cluster version 5, every opening deletes all names of this age, including groups.
 */
export const NAME_EXPIRATION_MS = 7 * 86_400_000;
/** The log remembers the offsets of this many recent appends of each name. */
export const REMEMBERED_APPENDS = 5;
/** The greatest length of a name, in bytes of UTF-8. */
export const MAX_NAME_BYTES = 200;

const NAME_KINDS = ["producer", "group", "kafkaProducer", "kafkaGroup", "request"] as const;
export type PositionKind = (typeof NAME_KINDS)[number];

/**
 * The id of the log that a group reads, if that is not the log which stores the group. The empty
 * string means the default log.
 */
export type SourceId = LogId;

/** A named producer or a group, as an `open` entry describes it. */
export interface OpenedPosition {
  readonly kind: PositionKind;
  /** The producer id that its appends carry. It is {@link FIRST_NAMED_ID} or higher. */
  readonly id: number;
  /**
   * The epoch, which fences all earlier epochs of this id. Each opening in the log gets a higher
   * epoch, whatever its name, so an epoch is not reused after a name was deleted.
   */
  readonly epoch: number;
  /** The hash by which the name is looked up, because the name itself may be encrypted. */
  readonly hash: string;
  readonly name: string;
  /** Whether `name` is encrypted, as the records are. */
  readonly encrypted: boolean;
  /**
   * A random number that identifies the program which opened the name. That program may open it
   * again, unless another program has opened it since. For a group, see {@link groupHolder}.
   */
  readonly holder: number;
  /**
   * For a producer, the sequence after its last record. For a group, the offset that it reads next.
   */
  readonly next: number;
  /** The log that a group reads, if it is not this log. The source of a group never changes. */
  readonly source?: SourceId | undefined;
  /** The metadata that a Kafka consumer has committed together with its offset. */
  readonly metadata?: StoredText | undefined;
  /** Identifies the keys that a group reads. It is missing until a member has stated them. */
  readonly filter?: StoredText | undefined;
  /**
   * Compaction had dropped the tombstones below this offset when the group began, or was last set
   * to a position. The group has missed a deletion only if a later one goes. Omitted if it is 0.
   */
  readonly tombstonesGoneTo?: number | undefined;
  /** The group has passed over all offsets from this one up to `next`, and delivered no record. */
  readonly passedFrom?: number | undefined;
  /**
   * Whether the group's latest member has named the topic, and not only this partition. If it is
   * missing, it is true in partition 0, and false in the others.
   */
  readonly wholeTopic?: boolean | undefined;
  /** In partition 0, for a producer that appends to several partitions of the topic. */
  readonly progress?: TopicProgress | undefined;
}

/** A named producer or a consumer group: a name with an epoch and a position. */
export interface NamedPosition extends OpenedPosition {
  /** The timestamp of the latest entry that used this position. */
  readonly usedMs: number;
  /** The most recent appends, oldest first. */
  readonly latest: readonly RememberedAppend[];
  /**
   * Set if the source has lost records that the group had already read. Only a seek opens the group
   * again.
   */
  readonly stopped?: true | undefined;
}

/** The control entries that change the table of positions. */
export type PositionControl =
  /** A program opened a named producer, or became the active member of a group. */
  | {
      readonly control: "open";
      readonly opened: OpenedPosition;
      /**
       * The ids that are deleted to make room. In cluster version 5 the field is missing, and all
       * expired names are deleted.
       */
      readonly forgets?: readonly number[];
    }
  /** The group with this id and epoch continues reading at offset `next`. */
  | {
      readonly control: "position";
      readonly id: number;
      readonly epoch: number;
      readonly next: number;
      readonly metadata?: StoredText | undefined;
      /** Only a seek has this field. */
      readonly tombstonesGoneTo?: number | undefined;
      readonly passedFrom?: number | undefined;
      /** Only a named producer has this field. Its `next` then stays as it is. */
      readonly progress?: TopicProgress | undefined;
    }
  /** The named producer or group with this id is deleted. */
  | { readonly control: "forget"; readonly id: number }
  /** The group with this id is stopped, and its active member is fenced. */
  | { readonly control: "stop"; readonly id: number }
  | GenerationControl;

/** The table's own controls, and those of the whole log that affect it. */
export type PositionChange = PositionControl | Reencryption | { readonly control: "time" };

type Opening = Extract<PositionControl, { control: "open" }>;

/** An append of a named producer or group, with its sequence and the place of its first record. */
export interface RememberedAppend {
  readonly sequence: number;
  /** The value of {@link OpenedPosition.next} after this append. */
  readonly next: number;
  readonly offset: Offset;
  readonly index: LogIndex;
  readonly term: Term;
}

/** Whether the position belongs to a consumer group, either a Balsa group or a Kafka group. */
export function isGroup({ kind }: Pick<NamedPosition, "kind">): boolean {
  return kind === "group" || kind === "kafkaGroup";
}

/** The `holder` of a group that reads another log. Releases up to 0.5.0 write 0 and ignore it. */
const OBSERVER = 1;
const READER = 2;

/**
 * Returns the `holder` with which such a group is opened. A group of an earlier release never
 * becomes an observer, or its source would fill the disks after the upgrade.
 */
export function groupHolder(known: NamedPosition | undefined, observes: boolean): number {
  if (known?.holder === 0) return 0;
  return observes ? OBSERVER : READER;
}

/** Whether a caller who may only inspect the source can have opened this group last. */
export function allowsObserver({ holder, kind }: NamedPosition): boolean {
  return kind === "group" && holder !== READER;
}

/**
 * Whether the caller that opened this group last could only inspect its source. Retention waits for
 * such a group, but does not take its progress as a sign that the records are processed.
 */
export function isObserver({ holder, kind }: NamedPosition): boolean {
  return kind === "group" && holder === OBSERVER;
}

/** Returns the value of {@link OpenedPosition.next} after an append with this sequence. */
export function nextAfter(kind: PositionKind, sequence: number, recordCount: number): number {
  if (kind === "kafkaProducer") return kafkaSequenceAfter(sequence, recordCount);
  return kind === "group" ? sequence : sequence + recordCount;
}

/** Returns the offset of the last record that a named producer has appended. */
export function lastOffsetOf({ latest }: Pick<NamedPosition, "latest">): Offset | undefined {
  const last = latest.at(-1);
  return last && ((last.offset + last.next - last.sequence - 1) as Offset);
}

/** Whether the name was last used more than {@link NAME_EXPIRATION_MS} before `timestamp`. */
export function hasExpired({ usedMs }: NamedPosition, timestamp: number): boolean {
  return usedMs + NAME_EXPIRATION_MS < timestamp;
}

/** Puts requests last, in the order of their use. Their ids are used in a circle. */
function byAgeOfRequest(one: NamedPosition, other: NamedPosition): number {
  const timeOf = ({ kind, usedMs }: NamedPosition): number => (kind === "request" ? usedMs : -1);
  return timeOf(one) - timeOf(other);
}

/**
 * The states of a log's named producers, and the positions of its consumer groups. The table
 * depends only on the entries of the log, so it survives changes of leader, restarts, snapshots and
 * compaction.
 */
export class PositionTable {
  readonly kafkaUsage = new KafkaUsage();
  readonly #positions = new Map<number, NamedPosition>();
  readonly #requests = new Set<number>();
  readonly #idsOfHash = new Map<string, Set<number>>();
  readonly #generations = new Map<string, StoredGeneration>();
  /**
   * For each group that was used without moving, its `usedMs` before that. Only reports need it,
   * so checkpoints leave it out.
   */
  readonly #movedMs = new Map<number, number>();
  #lastEpoch: number;

  constructor(
    positions: readonly NamedPosition[] = [],
    lastEpoch = 0,
    generations: Iterable<StoredGeneration> = [],
  ) {
    for (const position of positions.toSorted(byAgeOfRequest)) this.#put(position);
    for (const generation of generations) this.#setGeneration(generation.hash, generation);
    this.#lastEpoch = lastEpoch;
  }

  copy(): PositionTable {
    return new PositionTable(this.all(), this.#lastEpoch, this.#generations.values());
  }

  /** Whether the table has state that a checkpoint must store. */
  get isUsed(): boolean {
    return this.#lastEpoch > 0 || this.#generations.size > 0;
  }

  /** The members of Kafka's groups, by the hash of the group's name. */
  get generations(): ReadonlyMap<string, StoredGeneration> {
    return this.#generations;
  }

  /** The epoch of the latest opening, or 0 if the log has never had a position. */
  get lastEpoch(): number {
    return this.#lastEpoch;
  }

  get size(): number {
    return this.#positions.size;
  }

  all(): readonly NamedPosition[] {
    return [...this.#positions.values()];
  }

  get(id: number): NamedPosition | undefined {
    return this.#positions.get(id);
  }

  /** The ids of the names that stand for one request, oldest first. */
  get requests(): ReadonlySet<number> {
    return this.#requests;
  }

  /** Returns the time at which a group last moved, or a later time at which it was used. */
  movedMs({ id, usedMs }: NamedPosition): number {
    return this.#movedMs.get(id) ?? usedMs;
  }

  find(kind: PositionKind, hash: string): NamedPosition | undefined {
    return this.withHash(hash).find((name) => name.kind === kind);
  }

  /**
   * Returns the producers and groups whose name has this hash. Only a
   * Kafka group has several, one for each partition.
   */
  withHash(hash: string): readonly NamedPosition[] {
    const ids = [...(this.#idsOfHash.get(hash) ?? [])];
    return ids.flatMap((id) => this.#positions.get(id) ?? []);
  }

  apply(change: PositionChange, timestamp: number): void {
    if (change.control === "open") this.#open(change, timestamp);
    else if (change.control === "time") this.#startPeriod(timestamp);
    else if (change.control === "reencrypt") this.#reencrypt(change);
    else if (change.control === "forget") this.#delete(change.id);
    else if (change.control === "stop") this.#stop(change.id);
    else if (change.control === "generation") {
      this.#setGeneration(change.hash, generationOf(change));
    } else if (change.control === "endGeneration") this.#setGeneration(change.hash, undefined);
    else {
      const name = this.#positions.get(change.id);
      if (name?.epoch === change.epoch) {
        const { metadata: _replaced, passedFrom: _outdated, ...kept } = name;
        const { metadata, next, progress } = change;
        const fields = { ...tombstonesField(change), ...passedField(change) };
        const changed = { ...(metadata && { metadata }), ...fields, next };
        this.#put({ ...kept, ...(progress ? { progress } : changed), usedMs: timestamp });
      }
    }
  }

  *ciphertexts(): Iterable<Ciphertext> {
    for (const { encrypted, filter, hash, metadata, name } of this.#positions.values()) {
      if (encrypted) yield { hash, text: name };
      if (metadata?.encrypted === true) yield { hash, text: metadata.text };
      if (filter?.encrypted === true) yield { hash, text: filter.text };
    }
    for (const generation of this.#generations.values()) if (generation.encrypted) yield generation;
  }

  #reencrypt(change: Reencryption): void {
    const replacement = (stored: StoredText | undefined): string | undefined =>
      stored?.encrypted === true ? replacementOf(change, stored.text) : undefined;
    for (const position of this.#positions.values()) {
      const name = replacement({ encrypted: position.encrypted, text: position.name });
      const metadata = replacement(position.metadata);
      const filter = replacement(position.filter);
      if ((name ?? metadata ?? filter) === undefined) continue;
      this.#put({
        ...position,
        name: name ?? position.name,
        ...(metadata !== undefined && { metadata: { encrypted: true, text: metadata } }),
        ...(filter !== undefined && { filter: { encrypted: true, text: filter } }),
      });
    }
    for (const generation of this.#generations.values()) {
      const text = replacement(generation);
      if (text !== undefined) this.#setGeneration(generation.hash, { ...generation, text });
    }
  }

  /** Adds or replaces a position, and updates `#idsOfHash` and `kafkaUsage`. */
  #put(position: NamedPosition): void {
    const { hash, id, kind } = position;
    const before = this.#positions.get(id);
    if (before?.kind === "kafkaGroup") this.kafkaUsage.count(before, -1);
    if (kind === "kafkaGroup") this.kafkaUsage.count(position, 1);
    if (kind === "request") this.#requests.add(id);
    if (isGroup(position) && before?.next === position.next) {
      this.#movedMs.set(id, this.movedMs(before));
    } else this.#movedMs.delete(id);
    this.#positions.set(id, position);
    this.#idsOfHash.set(hash, (this.#idsOfHash.get(hash) ?? new Set<number>()).add(id));
  }

  #delete(id: number): void {
    const position = this.#positions.get(id);
    if (position === undefined) return;
    if (position.kind === "kafkaGroup") this.kafkaUsage.count(position, -1);
    this.#positions.delete(id);
    this.#requests.delete(id);
    this.#movedMs.delete(id);
    const ids = this.#idsOfHash.get(position.hash);
    ids?.delete(id);
    if (ids?.size === 0) this.#idsOfHash.delete(position.hash);
  }

  #setGeneration(hash: string, generation: StoredGeneration | undefined): void {
    const before = this.#generations.get(hash);
    this.kafkaUsage.generationBytes += (generation?.text.length ?? 0) - (before?.text.length ?? 0);
    if (generation === undefined) this.#generations.delete(hash);
    else this.#generations.set(hash, generation);
  }

  #open({ forgets, opened }: Opening, timestamp: number): void {
    const expired = () => this.all().filter((name) => hasExpired(name, timestamp));
    for (const id of forgets ?? expired().map((name) => name.id)) {
      if (id !== opened.id) this.#delete(id);
    }
    this.#lastEpoch = Math.max(this.#lastEpoch, opened.epoch);
    const { latest = [] } = this.#positions.get(opened.id) ?? {};
    this.#put({ ...opened, usedMs: timestamp, latest });
  }

  #stop(id: number): void {
    const group = this.#positions.get(id);
    if (group === undefined) return;
    this.#positions.set(id, { ...group, epoch: ++this.#lastEpoch, stopped: true });
  }

  /** Applies a data entry of a named producer or group. */
  appended({ baseOffset, index, producer, recordCount, term, timestamp }: FrameHeader): void {
    const name = producer && this.#positions.get(producer.id);
    if (name === undefined || name.epoch !== producer?.epoch) return;
    const { sequence } = producer;
    const next = nextAfter(name.kind, sequence, recordCount);
    const append = { sequence, next, offset: baseOffset, index, term };
    const latest = [...name.latest, append].slice(-REMEMBERED_APPENDS);
    const { passedFrom: _outdated, ...kept } = name;
    this.#positions.set(name.id, { ...kept, next, usedMs: timestamp, latest });
    this.#movedMs.delete(name.id);
  }

  /**
   * Called when the log's clock has jumped, which starts a time period. A time of use that now lies
   * in the future is reset to `timestamp`. So are those of all Kafka positions and requests, which
   * would otherwise expire early after a jump forward.
   */
  #startPeriod(timestamp: number): void {
    this.#movedMs.clear();
    for (const name of this.#positions.values()) {
      if (name.usedMs > timestamp || name.kind.startsWith("kafka") || name.kind === "request") {
        this.#positions.set(name.id, { ...name, usedMs: timestamp });
      }
    }
  }
}

/**
 * Returns the entries with which a restore or a rescue stops the groups that are beyond the end of
 * their sources. New records will get those offsets, and such a group would skip them.
 * @param endOf returns the offset after the last record of a log, or undefined if there is no such
 *   log
 */
export function stopsOfGroups(
  table: PositionTable,
  endOf: (source: SourceId) => number | undefined,
): readonly Extract<PositionControl, { control: "stop" }>[] {
  const isBeyond = ({ next, source, stopped }: NamedPosition): boolean =>
    source !== undefined && stopped !== true && next > (endOf(source) ?? Infinity);
  const ids = table.all().flatMap((group) => (isBeyond(group) ? [group.id] : []));
  return ids.toSorted((one, other) => one - other).map((id) => ({ control: "stop", id }));
}

/**
 * Returns the entries that take `inOrder` from the named producers. The partitions of a restored or
 * rescued topic end at different moments, so they may have gaps.
 */
export function endsOfOrder(table: PositionTable): readonly PositionControl[] {
  const positions = table.all().toSorted((one, other) => one.id - other.id);
  return positions.flatMap(({ epoch, id, next, progress }) => {
    if (progress?.inOrder !== true) return [];
    const { steps, storedBelow } = progress;
    return { control: "position", id, epoch, next, progress: { steps, storedBelow } };
  });
}

/** Returns the stored members of all Kafka groups, in the same order on every node. */
export function generationsOf(table: PositionTable): readonly StoredGeneration[] {
  return [...table.generations.values()].sort((one, other) => (one.hash < other.hash ? -1 : 1));
}

/** Returns the JSON fields of an `open` entry, with sorted keys. */
export function nameControlFields({ forgets, opened }: Opening): object {
  return { control: "open", ...(forgets && { forgets }), opened: openedFields(opened) };
}

/** Reads a {@link PositionControl} from JSON fields. Returns undefined if they are not one. */
export function nameControlOf(fields: Record<string, unknown>): PositionControl | undefined {
  const { control, epoch, forgets, id, next } = fields;
  if ((control === "forget" || control === "stop") && isCount(id)) return { control, id };
  const metadata = textIn(fields, "metadata");
  if (control === "position" && isCount(id) && isCount(epoch) && isCount(next)) {
    const progress = progressIn(fields);
    const position = { id, epoch, next, ...passedField(fields), ...tombstonesField(fields) };
    return metadata && progress && { control, ...position, ...metadata, ...progress };
  }
  if (control !== "open") return generationControlOf(fields);
  const opened = openedOf(fields["opened"]);
  if (opened === undefined || forgets === undefined) return opened && { control: "open", opened };
  const areIds = Array.isArray(forgets) && forgets.every(isCount);
  return areIds ? { control: "open", opened, forgets } : undefined;
}

function openedFields(opened: OpenedPosition): OpenedPosition {
  const { encrypted, epoch, filter, hash, holder, id, kind, metadata, name, next, source } = opened;
  const { progress } = opened;
  const rest = { ...(metadata && { metadata }), name, next, ...passedField(opened) };
  return {
    encrypted,
    epoch,
    ...(filter && { filter }),
    hash,
    holder,
    id,
    kind,
    ...rest,
    ...(progress && { progress }),
    ...sourceField(source),
    ...tombstonesField(opened),
    ...wholeTopicField(opened),
  };
}

/** Reads an optional stored text. Returns undefined if it is present but invalid. */
function textIn<Name extends "filter" | "metadata">(
  fields: Record<string, unknown>,
  name: Name,
): Partial<Record<Name, StoredText>> | undefined {
  if (fields[name] === undefined) return {};
  const text = storedTextOf(fields[name]);
  return text && ({ [name]: text } as Record<Name, StoredText>);
}

/** Reads the optional field `progress`. Returns undefined if it is present but invalid. */
function progressIn(fields: Record<string, unknown>): Pick<OpenedPosition, "progress"> | undefined {
  if (fields["progress"] === undefined) return {};
  const progress = progressOf(fields["progress"]);
  return progress && { progress };
}

/** Returns the field `tombstonesGoneTo`, unless it is 0. */
export function tombstonesField({
  tombstonesGoneTo,
}: {
  readonly tombstonesGoneTo?: unknown;
}): Pick<OpenedPosition, "tombstonesGoneTo"> {
  return isCount(tombstonesGoneTo) && tombstonesGoneTo > 0 ? { tombstonesGoneTo } : {};
}

/** Returns the field `passedFrom`, if it is below `next`. */
export function passedField({
  next,
  passedFrom,
}: {
  readonly next?: unknown;
  readonly passedFrom?: unknown;
}): Pick<OpenedPosition, "passedFrom"> {
  return isCount(passedFrom) && isCount(next) && passedFrom < next ? { passedFrom } : {};
}

/** Returns the field `wholeTopic`, if it is set. */
export function wholeTopicField({
  wholeTopic,
}: {
  readonly wholeTopic?: unknown;
}): Pick<OpenedPosition, "wholeTopic"> {
  return typeof wholeTopic === "boolean" ? { wholeTopic } : {};
}

function sourceField(source: SourceId | undefined): Pick<OpenedPosition, "source"> {
  return source === undefined ? {} : { source };
}

function openedOf(value: unknown): OpenedPosition | undefined {
  const fields = (value ?? {}) as Record<string, unknown>;
  const { encrypted, epoch, hash, holder, id, kind, name, next, source } = fields;
  const isKind = NAME_KINDS.some((known) => known === kind);
  const isNamed = isCount(id) && id >= FIRST_NAMED_ID;
  if (!isKind || !isNamed || !isCount(epoch) || epoch > 0xffff_ffff) return undefined;
  if (!isCount(next) || !isCount(holder)) return undefined;
  if (typeof hash !== "string" || typeof name !== "string" || typeof encrypted !== "boolean") {
    return undefined;
  }
  if (source !== undefined && source !== DEFAULT_LOG.id && !isLogId(source)) return undefined;
  const opened = { kind: kind as PositionKind, id, epoch, hash, name, encrypted, holder, next };
  const metadata = textIn(fields, "metadata");
  const filter = textIn(fields, "filter");
  const ofReading = { ...passedField(fields), ...tombstonesField(fields) };
  const rest = { ...sourceField(source), ...ofReading, ...wholeTopicField(fields) };
  const progress = progressIn(fields);
  return (
    metadata && filter && progress && { ...opened, ...metadata, ...filter, ...progress, ...rest }
  );
}

/**
 * Returns the table as a checkpoint stores it. It is sorted, so that equal tables have equal bytes.
 */
export function namesFields(table: PositionTable): object {
  const sorted = table.all().toSorted((one, other) => one.id - other.id);
  const positions = sorted.map(({ latest, stopped, usedMs, ...opened }) => ({
    ...openedFields(opened),
    latest: latest.map((one) => [one.sequence, one.next, one.offset, one.index, one.term]),
    ...(stopped && { stopped }),
    usedMs,
  }));
  const generations = generationsOf(table);
  return {
    ...(generations.length > 0 && { generations }),
    lastEpoch: table.lastEpoch,
    names: positions,
  };
}

/** Reads the table from a checkpoint. Returns undefined if the value is not such a table. */
export function namesOfFields(value: unknown): PositionTable | undefined {
  const { generations = [], lastEpoch, names: rows } = (value ?? {}) as Record<string, unknown>;
  if (!isCount(lastEpoch) || !Array.isArray(rows) || !Array.isArray(generations)) return undefined;
  const positions = rows.map(nameOf);
  const stored = generations.map(generationOf);
  return positions.every((name) => name !== undefined) && stored.every((one) => one !== undefined)
    ? new PositionTable(positions, lastEpoch, stored)
    : undefined;
}

function nameOf(value: unknown): NamedPosition | undefined {
  const { latest, stopped, usedMs } = (value ?? {}) as Record<string, unknown>;
  const found = openedOf(value);
  const opened: (OpenedPosition & Pick<NamedPosition, "stopped">) | undefined =
    found && stopped === true ? { ...found, stopped } : found;
  if (opened === undefined || !isCount(usedMs) || !Array.isArray(latest)) return undefined;
  if (!latest.every((row) => Array.isArray(row) && row.length === 5 && row.every(isCount))) {
    return undefined;
  }
  const appends = (latest as [number, number, Offset, LogIndex, Term][]).map(
    ([sequence, next, offset, index, term]) => ({ sequence, next, offset, index, term }),
  );
  return { ...opened, usedMs, latest: appends };
}

function isCount(value: unknown): value is number {
  return (
    Number.isSafeInteger(value) && Number(value) >= 0 && Number(value) <= Number.MAX_SAFE_INTEGER
  );
}
