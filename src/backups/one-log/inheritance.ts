// This file decides for everything that a log stores whether a restored or copied log takes it. The
// new log takes the records, and nothing that is only true of its original. A new part of the state
// does not compile without a row here, and docs/reference/backups.md repeats the rows.
import type { LogId } from "../../common/log-id.ts";
import { isSamePartition } from "../../common/partition-name.ts";
import { formerLettersName } from "../../common/redrive-names.ts";
import { hashOf, nextOpening } from "../../features/groups/position-names.ts";
import type { Control } from "../../statemachine/control.ts";
import type { NamedPosition, PositionControl, PositionKind } from "../../statemachine/positions.ts";
import type { LogState, StateImage } from "../../statemachine/log-state.ts";
import type { Queue } from "../../statemachine/queues.ts";

/** A partition of the new log. */
export interface Heir {
  /** It begins as the state of the original. */
  readonly state: LogState;
  readonly name: string;
  readonly formerName: string;
  /** Whether it keeps the readers of this log, which is the partition itself if undefined. */
  readonly keepsReaderOf: (source: LogId | undefined) => boolean;
}

/**
 * `taken` stays as it is. `renewed` is replaced by `addedEntries`, as in a restore of all logs.
 * `absent` exists only in the default log. A function changes the state, and returns the entries
 * that do the same on the nodes.
 */
type Rule<Part extends unknown[] = []> =
  "taken" | "renewed" | "absent" | ((heir: Heir, ...part: Part) => readonly Control[]);

const STATE: Readonly<Record<keyof StateImage, Rule>> = {
  // These describe the records and their files.
  logStartOffset: "taken",
  snapshot: "taken",
  purge: "taken",
  periods: "taken",
  keys: "taken",
  settings: "taken",
  clusterVersion: "taken",
  // The founders seeded the hash chain. The present members replace them in everything else.
  voters: "taken",
  configuration: "renewed",
  // The new log gets the records as files, and uploads them under its own id.
  remote: "renewed",
  remoteSha256: "renewed",
  // It looks again for the logs that store its readers, and its first leader ends all holds.
  holds: "renewed",
  catalogue: "absent",
  names: (heir) =>
    heir.state.positions.all().flatMap((one) => follow(POSITIONS[one.kind], heir, one)),
  queues: (heir) => heir.state.queues.all().flatMap((queue) => inheritQueue(heir, queue)),
};

const POSITIONS: Readonly<Record<PositionKind, Rule<[NamedPosition]>>> = {
  // Its sequence says which records the log has, and the new log has them too. But of a
  // producer on a whole topic, it has only one partition's share.
  producer: (heir, producer) => (producer.progress === undefined ? [] : forget(heir, producer)),
  // The same holds for an `Idempotency-Key`, whose request may be repeated after a restore.
  request: "taken",
  // A Kafka client counts for each topic's name, so it begins at 0 in the new log.
  kafkaProducer: forget,
  group: (heir, group) => (heir.keepsReaderOf(group.source) ? [] : forget(heir, group)),
  kafkaGroup: "absent",
};

/** These rules apply to a queue that the new log keeps. */
const QUEUE: Readonly<Record<keyof Queue, Rule<[Queue]>>> = {
  definition: "taken",
  settings: "taken",
  next: "taken",
  nextStartMs: "taken",
  secret: "taken",
  totals: "taken",
  stopped: "taken",
  // The new id fences the original's workers, and their jobs wait again.
  id: "renewed",
  jobs: "renewed",
  deadLetterLogs: claimLetters,
};

/** Turns the original's state into that of the new log, and returns the entries that do so. */
export function inherit(heir: Heir): readonly Control[] {
  return Object.values(STATE).flatMap((rule) => follow(rule, heir));
}

function follow<Part extends unknown[]>(
  rule: Rule<Part>,
  heir: Heir,
  ...part: Part
): readonly Control[] {
  return typeof rule === "string" ? [] : rule(heir, ...part);
}

function forget({ state }: Heir, { id }: NamedPosition): readonly Control[] {
  return [changePositions(state, { control: "forget", id })];
}

function inheritQueue(heir: Heir, queue: Queue): readonly Control[] {
  if (heir.keepsReaderOf(queue.definition.source)) {
    return Object.values(QUEUE).flatMap((rule) => follow(rule, heir, queue));
  }

  const deletion = { control: "deleteQueue", id: queue.id } as const;
  heir.state.queues.apply(deletion, 0);
  return [deletion];
}

/**
 * A dead letter names the log of its job. Those that exist now belong to both logs, and later ones
 * with the former name only to the original. So the new log notes where they end.
 */
function claimLetters({ formerName, name, state }: Heir, queue: Queue): readonly Control[] {
  if (isSamePartition(name, formerName) || queue.definition.source !== undefined) return [];

  return queue.deadLetterLogs.flatMap(({ end, log }) => {
    const mark = formerLettersName(log, formerName);
    const hash = hashOf("producer", mark);
    const known = state.positions.find("producer", hash);
    if (end <= (known?.next ?? 0)) return [];

    const place = nextOpening(state.positions.lastEpoch, known);
    const named = { kind: "producer", hash, name: mark, encrypted: false, holder: 0 } as const;
    const opened = { ...named, ...place, next: end };
    return changePositions(state, { control: "open", opened, forgets: [] });
  });
}

function changePositions({ positions }: LogState, control: PositionControl): Control {
  positions.apply(control, 0);
  return control;
}
