import type { NodeId } from "../common/brand.ts";
import {
  type CatalogueIds,
  isLogId,
  isLogName,
  type LogId,
  type NamedLog,
  sequenceOf,
} from "../common/log-id.ts";
import { isCount, isPlainObject, isText, type JsonFields } from "../common/json-fields.ts";
import { type LogSettings, settingsFields, settingsOf } from "./settings.ts";

/**
 * Everything that a node needs to start its replica of a named log, no matter how late the node
 * joins.
 */
export interface LogDescriptor extends NamedLog {
  /** The founders of the log. Later members and later settings are stored in the log itself. */
  readonly voters: readonly { readonly nodeId: NodeId; readonly diskId: string }[];
  /** The voters that should lead the log, the most preferred one first. */
  readonly preferred: readonly NodeId[];
  readonly settings: LogSettings;
  /** The cluster version at which the log begins. */
  readonly clusterVersion: number;
  /** The chain value before entry 1. */
  readonly firstChain: number;
}

/** The list of the named logs of a cluster. It is part of the state of the default log. */
export interface Catalogue {
  /** The highest sequence number that any log has had. */
  readonly created: number;
  /** The existing logs, in the order of their sequence numbers. */
  readonly logs: readonly LogDescriptor[];
  /** Deleted logs that may still have objects in the remote store. Undefined if there are none. */
  readonly erasing?: readonly LogId[] | undefined;
}

export type CatalogueControl =
  /**
   * Creates a log. If the id exists, it replaces the descriptor, because a rescued log has other
   * founders.
   */
  | { readonly control: "createLog"; readonly log: LogDescriptor }
  /** Deletes a log. `erase` is set if the log may have objects in the remote store. */
  | { readonly control: "deleteLog"; readonly id: LogId; readonly erase?: true }
  /** Records that all objects of this deleted log are gone from the remote store. */
  | { readonly control: "erasedLog"; readonly id: LogId };

export const EMPTY_CATALOGUE: Catalogue = { created: 0, logs: [] };

/**
 * Returns whether the catalogue shows that this log was deleted. A deleted log never comes back, so
 * a node may act on `true` however old its catalogue is.
 */
export function hasDeleted({ created, logs }: CatalogueIds, id: LogId): boolean {
  return sequenceOf(id) <= created && !logs.some((log) => log.id === id);
}

export function isCatalogueControl(one: { readonly control: string }): one is CatalogueControl {
  return ["createLog", "deleteLog", "erasedLog"].includes(one.control);
}

export function applyCatalogue(catalogue: Catalogue, control: CatalogueControl): Catalogue {
  const { id } = control.control === "createLog" ? control.log : control;
  const others = catalogue.logs.filter((log) => log.id !== id);
  const { erasing = [] } = catalogue;
  if (control.control === "erasedLog")
    return withErasing(
      catalogue,
      erasing.filter((one) => one !== id),
    );
  if (control.control === "deleteLog") {
    const hasObjects = control.erase === true && others.length < catalogue.logs.length;
    return withErasing({ ...catalogue, logs: others }, hasObjects ? [...erasing, id] : erasing);
  }
  if (hasDeleted(catalogue, id)) return catalogue;
  return {
    ...catalogue,
    created: Math.max(catalogue.created, sequenceOf(id)),
    logs: [...others, control.log].sort((a, b) => sequenceOf(a.id) - sequenceOf(b.id)),
  };
}

function withErasing({ created, logs }: Catalogue, erasing: readonly LogId[]): Catalogue {
  return { created, ...(erasing.length > 0 && { erasing }), logs };
}

/**
 * Returns the JSON fields of a descriptor. The keys are sorted, as in all entries and checkpoints.
 */
export function descriptorFields(log: LogDescriptor): JsonFields {
  return {
    clusterVersion: log.clusterVersion,
    firstChain: log.firstChain,
    id: log.id,
    name: log.name,
    preferred: log.preferred,
    settings: settingsFields(log.settings),
    voters: log.voters.map(({ nodeId, diskId }) => ({ diskId, nodeId })),
  };
}

export function catalogueFields({ created, erasing, logs }: Catalogue): JsonFields {
  return { created, ...(erasing && { erasing }), logs: logs.map(descriptorFields) };
}

export function catalogueControlOf({
  control,
  erase,
  id,
  log,
}: JsonFields): CatalogueControl | undefined {
  if (control === "deleteLog" && isLogId(id))
    return { control, id, ...(erase === true && { erase }) };
  if (control === "erasedLog" && isLogId(id)) return { control, id };
  const descriptor = control === "createLog" ? descriptorOf(log) : undefined;
  return descriptor && { control: "createLog", log: descriptor };
}

export function catalogueOf({ created, erasing = [], logs }: JsonFields): Catalogue | undefined {
  if (!isCount(created) || !Array.isArray(logs)) return undefined;
  if (!Array.isArray(erasing) || !erasing.every(isLogId)) return undefined;
  const read = logs.map(descriptorOf);
  if (!read.every((log) => log !== undefined)) return undefined;
  return withErasing({ created, logs: read }, erasing);
}

function descriptorOf(value: unknown): LogDescriptor | undefined {
  if (!isPlainObject(value)) return undefined;
  const { clusterVersion, firstChain, id, name, preferred, voters } = value;
  if (!isLogId(id) || !isLogName(name)) return undefined;
  if (!isCount(clusterVersion) || !isCount(firstChain)) return undefined;
  if (!Array.isArray(preferred) || !preferred.every(isText)) return undefined;
  if (!Array.isArray(voters) || voters.length === 0 || !voters.every(isVoter)) return undefined;
  const settings = isPlainObject(value["settings"]) ? settingsOf(value["settings"]) : undefined;
  if (typeof settings !== "object") return undefined;
  return { id, name, voters, preferred, settings, clusterVersion, firstChain };
}

function isVoter(value: unknown): value is LogDescriptor["voters"][number] {
  return isPlainObject(value) && isText(value["nodeId"]) && isText(value["diskId"]);
}
