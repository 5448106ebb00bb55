import type { LogIndex, Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { isKeyId } from "../common/frame.ts";
import {
  isObjectName,
  type RemoteSegment,
  remoteSegmentFields,
  remoteSegmentOf,
} from "../common/remote-segment.ts";
import { type Reencryption, reencryptionOf } from "./ciphertexts.ts";
import { type CatalogueControl, catalogueControlOf, descriptorFields } from "./catalogue.ts";
import { type CursorControl, nameControlFields, nameControlOf } from "./cursors.ts";
import { type HoldControl, holdControlOf } from "./holds.ts";
import { type QueueControl, queueControlOf } from "./queue-controls.ts";
import { type LogSettings, settingsFields, settingsOf } from "./settings.ts";

/**
 * The payload of a `control` entry. It is JSON with sorted keys, so that equal controls have equal
 * bytes.
 */
export type Control =
  | { readonly control: "settings"; readonly settings: LogSettings }
  /** The next entry starts a new segment. */
  | { readonly control: "roll" }
  /** Records below `logStartOffset` are deleted for every reader on every node. */
  | { readonly control: "trim"; readonly logStartOffset: Offset }
  /**
   * The cleanup policy may delete or compact sealed segments up to `index`, which is the last entry
   * of a segment. If `purgeTo` is set, the entry also orders a purge (a full compaction), and
   * `purgeTo` is the offset after the records up to `index`.
   */
  | { readonly control: "snapshot"; readonly index: LogIndex; readonly purgeTo?: Offset }
  /** Starts a new time period and a new segment. Later entries may have earlier timestamps. */
  | { readonly control: "time" }
  /** The records after this entry are encrypted with the key that has this id. */
  | { readonly control: "key"; readonly keyId: string }
  /** The segment that begins at `firstIndex` is about to be copied to this remote object. */
  | { readonly control: "upload"; readonly object: string; readonly firstIndex: LogIndex }
  /** The leader has read the object back, and it is equal to the segment. */
  | { readonly control: "uploaded"; readonly segment: RemoteSegment }
  /** These objects, which the log does not need any more, have been deleted from the store. */
  | { readonly control: "erased"; readonly objects: readonly string[] }
  | CursorControl
  | CatalogueControl
  | QueueControl
  | HoldControl
  | Reencryption
  /** From here on the log may contain what cluster version `version` allows. */
  | { readonly control: "version"; readonly version: number };

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

export function encodeControl(control: Control): Uint8Array {
  const sorted = Object.entries(fieldsOf(control)).sort(([a], [b]) => (a < b ? -1 : 1));
  return encoder.encode(JSON.stringify(Object.fromEntries(sorted)));
}

function fieldsOf(control: Control): object {
  if (control.control === "settings")
    return { control: "settings", ...settingsFields(control.settings) };
  if (control.control === "uploaded")
    return { control: "uploaded", segment: remoteSegmentFields(control.segment) };
  if (control.control === "open") return nameControlFields(control);
  if (control.control === "createLog") return { ...control, log: descriptorFields(control.log) };
  if (control.control === "createLogs")
    return { ...control, logs: control.logs.map(descriptorFields) };
  return control;
}

/** @throws LogError CORRUPT if this program does not know the control */
export function decodeControl(payload: Uint8Array): Control {
  const fields = parse(payload);
  const { control } = fields;
  if (control === "roll" || control === "time") return { control };
  if (control === "trim" && isPosition(fields["logStartOffset"]))
    return { control, logStartOffset: fields["logStartOffset"] as Offset };
  if (control === "snapshot" && isPosition(fields["index"]))
    return {
      control,
      index: fields["index"] as LogIndex,
      ...(isPosition(fields["purgeTo"]) && { purgeTo: fields["purgeTo"] as Offset }),
    };
  if (control === "version" && isPosition(fields["version"]))
    return { control, version: fields["version"] as number };
  if (control === "key" && isKeyId(fields["keyId"])) return { control, keyId: fields["keyId"] };
  const other =
    queueControlOf(fields) ??
    remoteControlOf(fields) ??
    nameControlOf(fields) ??
    holdControlOf(fields) ??
    reencryptionOf(fields) ??
    catalogueControlOf(fields);
  if (other !== undefined) return other;
  if (control !== "settings") throw unknown(payload);
  const settings = settingsOf(fields);
  if (typeof settings === "string") throw unknown(payload);
  return { control, settings };
}

function remoteControlOf(fields: Record<string, unknown>): Control | undefined {
  const { control, object, objects, firstIndex } = fields;
  if (control === "upload" && isObjectName(object) && isPosition(firstIndex))
    return { control, object, firstIndex: firstIndex as LogIndex };
  if (control === "erased" && Array.isArray(objects) && objects.every(isObjectName))
    return { control, objects };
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
