// This file has the calls that the page makes to a node, whether it is simulated or real.
import { LogError } from "../../common/errors.ts";
import type { GroupPicture, LookupRecord, Query, Tables } from "../../common/scene/scene.ts";
import { segmentPictureOf } from "../../common/scene/scene-changes.ts";
import type { Channel } from "../call-network.ts";
import type { NamesResponse } from "../messages/log-messages.ts";
import { positionOf } from "./group-position.ts";
import { readFromIn } from "../read-from.ts";
import { askRecord, askRecords } from "./record-pages.ts";
import { allSegments } from "./segment-pages.ts";
import { UNLIMITED_SETTINGS } from "../settings-fields.ts";

/**
 * Fetches the contents of a table from the node.
 * @param stepTimeout returns a signal that ends one step of a search
 * @throws LogError
 */
export async function askTable(
  channel: Channel,
  query: Query,
  signal: AbortSignal,
  stepTimeout: () => AbortSignal = () => signal,
): Promise<Tables[Query["table"]]> {
  switch (query.table) {
    case "records":
      return askRecords({ channel, signal, stepTimeout }, query);
    case "record":
      return askRecord({ channel, signal, stepTimeout }, query.from ?? 0);
    case "segments": {
      const { segments } = await allSegments((page) => channel.unary("Segments", page, signal));
      return segments.map((segment) => segmentPictureOf(segment, segment.reason));
    }
    case "groups":
      return { groups: groupsIn(await channel.unary("Names", { local: true }, signal)) };
    case "settings":
      return (await channel.unary("GetSettings", {}, signal)).settings ?? {};
  }
}

/** Returns the groups among the names that a log stores. */
export function groupsIn({ names, ...range }: NamesResponse): readonly GroupPicture[] {
  return names
    .filter(({ kind }) => kind === "group" || kind === "kafkaGroup")
    .map((group) => ({
      name: `${group.name ?? "(encrypted)"}${group.kind === "group" ? "" : " (Kafka)"}`,
      ...positionOf(group, range),
    }))
    .sort((a, b) => a.name.localeCompare(b.name));
}

/**
 * Asks a node to find a record. Returns the steps that the node took, or why it failed.
 * @param target an offset, or `@` and a time
 */
export async function findRecord(
  channel: Channel,
  target: string,
  signal: AbortSignal,
  explain: (thrown: unknown) => Error = (thrown) => LogError.from(thrown),
): Promise<Pick<LookupRecord, "target" | "steps" | "found" | "error">> {
  try {
    const request = { ...locateRequestFor(target), explain: true };
    const { steps, offset = 0, index, timestamp } = await channel.unary("Locate", request, signal);
    return { target, steps, found: { offset, index, timestamp } };
  } catch (thrown) {
    return { target, steps: [], error: explain(thrown).message };
  }
}

function locateRequestFor(target: string): { offset: number; atTimestamp?: number } {
  const from = readFromIn(target);
  if (typeof from === "object" && "offset" in from) return from;
  if (typeof from === "object" && "timestamp" in from) {
    return { offset: 0, atTimestamp: from.timestamp };
  }
  throw new LogError("INVALID_ARGUMENT", `"${target}" is neither an offset nor a time`);
}

/**
 * Changes a size setting at the leader.
 * @param change for example `segmentBytes:900` or `retentionBytes:unlimited`
 * @param mayDelete whether the user has agreed that the change deletes records at once
 * @throws LogError
 */
export async function changeSize(
  channel: Channel,
  change: string,
  mayDelete: boolean,
  signal: AbortSignal,
): Promise<void> {
  const pattern = /^(segmentBytes|retentionBytes|localRetentionBytes):(\d{1,15}|unlimited)$/;
  const [, key, value] = pattern.exec(change) ?? [];
  if (key === undefined) {
    throw new LogError("INVALID_ARGUMENT", `"${change}" is not a size: give a number of bytes`);
  }
  const request =
    value === "unlimited"
      ? { changes: null, unlimited: [UNLIMITED_SETTINGS.get(key) ?? key] }
      : { changes: { [key]: Number(value) }, unlimited: [] };
  await channel.unary("ChangeSettings", { ...request, refuseDeletion: !mayDelete }, signal, true);
}
