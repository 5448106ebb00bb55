import type { LogIndex, Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { isKeyId } from "../common/frame.ts";
import type { JsonFields } from "../common/json-fields.ts";
import {
  isObjectName,
  type RemoteSegment,
  remoteSegmentFields,
  remoteSegmentOf,
} from "../common/remote-segment.ts";
import { type Reencryption, reencryptionOf } from "./ciphertexts.ts";
import { type CatalogueControl, catalogueControlOf, descriptorFields } from "./catalogue.ts";
import {
  type PositionChange,
  type PositionControl,
  isGroup,
  nameControlFields,
  nameControlOf,
} from "./positions.ts";
import { type HoldControl, holdControlOf } from "./holds.ts";
import { type QueueControl, queueControlOf } from "./queue-controls.ts";
import { type LogSettings, settingsFields, settingsOf } from "./settings.ts";

/**
 * The payload of a `control` entry. It is JSON with sorted keys, so that equal controls have equal
 * bytes.
 */
export type Control = ControlsByOwner[Owner];

/** The controls, by the part of the log's state that applies them. */
interface ControlsByOwner {
  readonly log: LogControl;
  readonly remote: RemoteControl;
  readonly positions: PositionControl;
  readonly queues: QueueControl;
  readonly catalogue: CatalogueControl;
  readonly holds: HoldControl;
}

type Owner = keyof ControlsByOwner;
type Kind = Control["control"];

/** The controls that concern the log as a whole. */
export type LogControl =
  | { readonly control: "settings"; readonly settings: LogSettings }
  /** The next entry starts a new segment. */
  | { readonly control: "roll" }
  /** Records below `logStartOffset` are deleted for every reader on every node. */
  | { readonly control: "trim"; readonly logStartOffset: Offset }
  /**
   * The cleanup policy may delete or compact sealed segments up to `index`, which is the last entry
   * of a segment. If `purgeTo` is set, the entry also orders a purge (a full compaction), and
   * `purgeTo` is the offset after the records up to `index`. A group may still need the tombstones
   * from `keepsTombstonesFrom` on. With `passesNoJob`, the leader saw no open job up to `index`.
   */
  | {
      readonly control: "snapshot";
      readonly index: LogIndex;
      readonly purgeTo?: Offset;
      readonly keepsTombstonesFrom?: Offset;
      readonly passesNoJob?: true;
    }
  /** Starts a new time period and a new segment. Later entries may have earlier timestamps. */
  | { readonly control: "time" }
  /** The records after this entry are encrypted with the key that has this id. */
  | { readonly control: "key"; readonly keyId: string }
  | Reencryption
  /** From here on the log may contain what cluster version `version` allows. */
  | { readonly control: "version"; readonly version: number };

export type SnapshotControl = Extract<LogControl, { control: "snapshot" }>;

/** The controls that concern the remote store. */
export type RemoteControl =
  /** The segment that begins at `firstIndex` is about to be copied to this remote object. */
  | { readonly control: "upload"; readonly object: string; readonly firstIndex: LogIndex }
  /** The leader has read the object back, and it is equal to the segment. */
  | { readonly control: "uploaded"; readonly segment: RemoteSegment }
  /** These objects, which the log does not need any more, have been deleted from the store. */
  | { readonly control: "erased"; readonly objects: readonly string[] };

/**
 * The disk space that an entry may use. `ordinary` is the free space above the low-disk threshold.
 * `allowance` adds some space below that threshold, which is set aside for recording the progress
 * of queues and consumer groups. `all` is any free space.
 */
export type Space = "ordinary" | "allowance" | "all";

/**
 * What happens to a control when a rescue cuts the log before it. If it is `kept`, it is appended
 * again. Otherwise it is `dropped`, or `undone` if producers, groups or queues notice the loss.
 */
type CutOutcome = "kept" | "dropped" | "undone";

interface CutPlace {
  /** The first entry that the cut removes. */
  readonly index: LogIndex;
  /** Whether a corrupt entry before the control may have been a control too. */
  readonly followsUnknown: boolean;
}

type OfKind<K extends Kind> = Extract<Control, { control: K }>;

interface Row<K extends Kind> {
  /** Returns undefined if the fields are not valid. */
  readonly parse: (fields: JsonFields) => Control | undefined;
  readonly owner: { [O in Owner]: K extends ControlsByOwner[O]["control"] ? O : never }[Owner];
  readonly space: Space | ((control: OfKind<K>) => Space);
  readonly atCut: CutOutcome | ((control: OfKind<K>, cut: CutPlace) => CutOutcome);
}

/** The rules for each kind of control. A new kind does not compile without a complete row. */
const CONTROLS: { readonly [K in Kind]: Row<K> } = {
  settings: { parse: logControlOf, owner: "log", space: "ordinary", atCut: "kept" },
  roll: { parse: logControlOf, owner: "log", space: "all", atCut: "dropped" },
  trim: { parse: logControlOf, owner: "log", space: "all", atCut: "kept" },
  snapshot: { parse: logControlOf, owner: "log", space: "all", atCut: snapshotAtCut },
  time: { parse: logControlOf, owner: "log", space: "all", atCut: "dropped" },
  key: { parse: logControlOf, owner: "log", space: "all", atCut: "kept" },
  reencrypt: { parse: reencryptionOf, owner: "log", space: "ordinary", atCut: "kept" },
  version: { parse: logControlOf, owner: "log", space: "all", atCut: "kept" },

  upload: { parse: remoteControlOf, owner: "remote", space: "all", atCut: "dropped" },
  uploaded: { parse: remoteControlOf, owner: "remote", space: "all", atCut: uploadAtCut },
  erased: { parse: remoteControlOf, owner: "remote", space: "all", atCut: "kept" },

  open: { parse: nameControlOf, owner: "positions", space: spaceToOpen, atCut: "undone" },
  position: { parse: nameControlOf, owner: "positions", space: "allowance", atCut: "undone" },
  // A group or a queue can keep retention from freeing space, so it can be deleted on a full disk.
  forget: { parse: nameControlOf, owner: "positions", space: "all", atCut: "undone" },
  stop: { parse: nameControlOf, owner: "positions", space: "allowance", atCut: "undone" },
  generation: { parse: nameControlOf, owner: "positions", space: "allowance", atCut: "undone" },
  // A Kafka group cannot rebalance until its stored list of members is deleted.
  endGeneration: { parse: nameControlOf, owner: "positions", space: "all", atCut: "undone" },

  createQueue: { parse: queueControlOf, owner: "queues", space: "allowance", atCut: "undone" },
  deal: { parse: queueControlOf, owner: "queues", space: "allowance", atCut: "undone" },
  renewQueue: { parse: queueControlOf, owner: "queues", space: "allowance", atCut: "undone" },
  changeQueue: { parse: queueControlOf, owner: "queues", space: "allowance", atCut: "undone" },
  // It is appended together with `time`, without which nothing expires after a jump of the clocks.
  shiftQueues: { parse: queueControlOf, owner: "queues", space: "all", atCut: "undone" },
  deleteQueue: { parse: queueControlOf, owner: "queues", space: "all", atCut: "undone" },

  createLog: {
    parse: catalogueControlOf,
    owner: "catalogue",
    space: "ordinary",
    atCut: creationAtCut,
  },
  createLogs: {
    parse: catalogueControlOf,
    owner: "catalogue",
    space: "ordinary",
    atCut: creationAtCut,
  },
  deleteLog: { parse: catalogueControlOf, owner: "catalogue", space: "all", atCut: "kept" },
  deleteTopic: { parse: catalogueControlOf, owner: "catalogue", space: "all", atCut: "kept" },
  erasedLog: { parse: catalogueControlOf, owner: "catalogue", space: "all", atCut: "kept" },

  hold: { parse: holdControlOf, owner: "holds", space: "allowance", atCut: "undone" },
  endHold: { parse: holdControlOf, owner: "holds", space: "all", atCut: "undone" },
  consumerLogs: { parse: holdControlOf, owner: "holds", space: "all", atCut: "undone" },
};

function spaceToOpen({ opened }: OfKind<"open">): Space {
  return isGroup(opened) ? "allowance" : "ordinary";
}

function snapshotAtCut({ index }: OfKind<"snapshot">, cut: CutPlace): CutOutcome {
  return index < cut.index ? "kept" : "dropped";
}

function uploadAtCut({ segment }: OfKind<"uploaded">, cut: CutPlace): CutOutcome {
  return segment.lastIndex < cut.index ? "kept" : "dropped";
}

/**
 * The corrupt entry may have created a log, which would count as deleted once a later one is
 * listed. The rescue finds both by their directories.
 */
function creationAtCut(_creation: Control, { followsUnknown }: CutPlace): CutOutcome {
  return followsUnknown ? "dropped" : "kept";
}

function rowOf({ control }: Control): Row<Kind> {
  return CONTROLS[control] as Row<Kind>;
}

export function belongsTo<O extends Owner>(
  control: Control,
  owner: O,
): control is ControlsByOwner[O] {
  return rowOf(control).owner === owner;
}

/** Whether `PositionTable.apply` must see the control. */
export function changesPositions(one: Control): one is PositionChange {
  return belongsTo(one, "positions") || one.control === "time" || one.control === "reencrypt";
}

export function spaceFor(control: Control): Space {
  const { space } = rowOf(control);
  return typeof space === "string" ? space : space(control);
}

export function outcomeOfCut(control: Control, cut: CutPlace): CutOutcome {
  const { atCut } = rowOf(control);
  return typeof atCut === "string" ? atCut : atCut(control, cut);
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

export function encodeControl(control: Control): Uint8Array {
  const sorted = Object.entries(fieldsOf(control)).sort(([a], [b]) => (a < b ? -1 : 1));
  return encoder.encode(JSON.stringify(Object.fromEntries(sorted)));
}

function fieldsOf(control: Control): object {
  if (control.control === "settings") {
    return { control: "settings", ...settingsFields(control.settings) };
  }
  if (control.control === "uploaded") {
    return { control: "uploaded", segment: remoteSegmentFields(control.segment) };
  }
  if (control.control === "open") return nameControlFields(control);
  if (control.control === "createLog") return { ...control, log: descriptorFields(control.log) };
  if (control.control === "createLogs") {
    return { ...control, logs: control.logs.map(descriptorFields) };
  }
  return control;
}

/** @throws LogError CORRUPT if this program does not know the control */
export function decodeControl(payload: Uint8Array): Control {
  const fields = parse(payload);
  const { control: kind } = fields;
  const isKnown = typeof kind === "string" && Object.hasOwn(CONTROLS, kind);
  const control = isKnown ? CONTROLS[kind as Kind].parse(fields) : undefined;
  if (control === undefined) throw unknown(payload);
  return control;
}

function logControlOf(fields: JsonFields): LogControl | undefined {
  const { control } = fields;
  if (control === "roll" || control === "time") return { control };
  if (control === "trim" && isPosition(fields["logStartOffset"])) {
    return { control, logStartOffset: fields["logStartOffset"] as Offset };
  }
  if (control === "snapshot" && isPosition(fields["index"])) {
    const { keepsTombstonesFrom: keptFrom } = fields;
    return {
      control,
      index: fields["index"] as LogIndex,
      ...(isPosition(fields["purgeTo"]) && { purgeTo: fields["purgeTo"] as Offset }),
      ...(isPosition(keptFrom) && { keepsTombstonesFrom: keptFrom as Offset }),
      ...(fields["passesNoJob"] === true && { passesNoJob: true }),
    };
  }
  if (control === "version" && isPosition(fields["version"])) {
    return { control, version: fields["version"] as number };
  }
  if (control === "key" && isKeyId(fields["keyId"])) return { control, keyId: fields["keyId"] };

  if (control !== "settings") return undefined;
  const settings = settingsOf(fields);
  return typeof settings === "string" ? undefined : { control, settings };
}

function remoteControlOf(fields: JsonFields): RemoteControl | undefined {
  const { control, object, objects, firstIndex } = fields;
  if (control === "upload" && isObjectName(object) && isPosition(firstIndex)) {
    return { control, object, firstIndex: firstIndex as LogIndex };
  }
  if (control === "erased" && Array.isArray(objects) && objects.every(isObjectName)) {
    return { control, objects };
  }
  const segment = control === "uploaded" ? remoteSegmentOf(fields["segment"]) : undefined;
  return segment && { control: "uploaded", segment };
}

function isPosition(value: unknown): boolean {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}

function parse(payload: Uint8Array): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(decoder.decode(payload));
    if (typeof value === "object" && value !== null) return value as Record<string, unknown>;
  } catch (cause) {
    throw new LogError("CORRUPT", "a control entry's payload is not JSON", { cause });
  }
  throw unknown(payload);
}

function unknown(payload: Uint8Array): LogError {
  const text = new TextDecoder().decode(payload.subarray(0, 60));
  return new LogError("CORRUPT", `unknown control entry ${text}; a newer version wrote it`);
}
