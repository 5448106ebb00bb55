/** Changes the settings of a log and all its partitions, for gRPC and Kafka clients. */
import { LogError } from "../common/errors.ts";
import { noOwnSettings } from "../common/log-errors.ts";
import { isDefaultLog, type LogId } from "../common/log-id.ts";
import { partitionOf } from "../common/partition-name.ts";
import { sleep } from "../common/scope.ts";
import { logsOfTopic } from "../common/topics.ts";
import type { LogApi, NodeApi } from "../node/node-api.ts";
import { areSameSettings, type LogSettings, withKeyRouting } from "../node/settings-api.ts";
import type { ChangeSettingsRequest, WireLogSettings } from "../wire/messages/admin-messages.ts";
import { MILLION, UNLIMITED_RECORDS, UNLIMITED_SETTINGS } from "../wire/settings-fields.ts";
import { confirmedLogs } from "./confirmation.ts";
import type { ServiceContext } from "./context.ts";
import { refuseDeletion } from "./deleting-changes.ts";
import { awaitKeyRouting, isUnsettled, switchToHash } from "./hash-routing.ts";

/**
 * How long a change waits for the other partitions to copy the settings of partition 0. Their
 * leaders check for new settings once a second.
 */
const PARTITIONS_TIMEOUT_MS = 4000;
const PARTITIONS_POLL_MS = 50;

/**
 * Changes the settings of partition 0, which this node must lead, and waits until the other
 * partitions have copied them.
 * @param refusesDeletion whether to refuse a change that deletes records at once
 */
export async function changeTopicSettings(
  context: ServiceContext,
  changes: Partial<LogSettings>,
  refusesDeletion = false,
): Promise<LogSettings> {
  const { clock, log, node, scheduler } = context;
  if (partitionOf(log.name).partition > 0) throw noOwnSettings(log.name);

  const { proposals, settings } = log.replica();
  if (proposals.open) checkPartitions(node, log, changes);
  const current = settings.current();
  if (refusesDeletion && proposals.open && current !== undefined) {
    settings.check(changes);
    const partitions = [log, ...furtherPartitions(node, log)];
    await refuseDeletion(partitions, { ...current, ...changes }, clock.wallMs());
  }

  const changed = await changeFirstPartition(context, changes);
  const untilMs = clock.nowMs() + PARTITIONS_TIMEOUT_MS;
  if (isDefaultLog(log)) return changed;

  const confirmed = (logs: readonly LogApi[]): Promise<ReadonlySet<LogApi>> =>
    confirmedLogs(logs, scheduler, Math.max(0, untilMs - clock.nowMs()));
  // This node may not have heard of the newest partitions.
  while ((await confirmed([node.defaultLog])).size === 0) {
    if (clock.nowMs() >= untilMs) {
      throw new LogError(
        "TIMEOUT",
        "the settings have changed, but further partitions may lack them",
        {
          outcome: "unknown",
          hint: "they follow by themselves; the default log, which lists them, has no majority",
        },
      );
    }
    await sleep(scheduler, PARTITIONS_POLL_MS);
  }

  const caughtUp = new Set<LogId>();
  for (;;) {
    const further = logsOfTopic(await node.catalogue.list("local"), log.name).slice(1);
    // A stale replica may show the wanted settings only because it has missed an earlier change.
    const asked = further.flatMap(({ id }) => (caughtUp.has(id) ? [] : (node.find(id) ?? [])));
    if (asked.length > 0) for (const { id } of await confirmed(asked)) caughtUp.add(id);

    // The partitions are compared with the current settings and not with `changed`, because a later
    // change may have replaced this one.
    const wanted = settings.current() ?? changed;
    const late = further.find(({ id }) => {
      const copied = node.find(id)?.recoveredReplica?.settings.current();
      return !caughtUp.has(id) || copied === undefined || !areSameSettings(copied, wanted);
    });
    if (late === undefined) return changed;

    if (clock.nowMs() >= untilMs) {
      throw new LogError("TIMEOUT", `the settings have changed, but ${late.name} lacks them yet`, {
        outcome: "unknown",
        hint: "that partition follows by itself; `balsa check` shows what holds it up",
      });
    }
    await sleep(scheduler, PARTITIONS_POLL_MS);
  }
}

/** The switch to `hash` comes first, so that nothing has changed if it is refused. */
async function changeFirstPartition(
  context: ServiceContext,
  changes: Partial<LogSettings>,
): Promise<LogSettings> {
  const { proposals, settings } = context.log.replica();
  const { keyRouting, ...others } = changes;
  if (keyRouting === "hash") {
    if (proposals.open) settings.check(changes);
    await switchToHash(context);
    return settings.change(others);
  }

  const changed = await settings.change({
    ...others,
    ...(keyRouting !== undefined && withKeyRouting(keyRouting)),
  });
  if (!isUnsettled(context.log)) return changed;
  // The caller should learn the result. If the verification takes longer, it sees `auto`.
  await awaitKeyRouting(context);
  return settings.current() ?? changed;
}

/**
 * Validates the changes as {@link changeTopicSettings} would, without making them. It works on any
 * node.
 */
export function checkTopicSettings(
  node: NodeApi,
  log: LogApi,
  changes: Partial<LogSettings>,
): void {
  log.replica().settings.check(changes);
  checkPartitions(node, log, changes);
}

/**
 * Validates the changes for the partitions other than partition 0. Each needs its own check,
 * because some settings depend on whether the partition has compacted files or remote segments.
 */
function checkPartitions(node: NodeApi, log: LogApi, changes: Partial<LogSettings>): void {
  const wanted = { ...log.replica().settings.current(), ...changes };
  for (const { recoveredReplica } of furtherPartitions(node, log)) {
    recoveredReplica?.settings.check(wanted);
  }
}

function furtherPartitions(node: NodeApi, log: LogApi): readonly LogApi[] {
  const open = node.logs().filter(({ deleted }) => !deleted.aborted);
  return logsOfTopic(open, log.name).filter(({ name }) => partitionOf(name).partition > 0);
}

export function toWireSettings(settings: Partial<LogSettings>): WireLogSettings {
  const { keyPartitions: _partitions, keyVerification: _verification, ...shown } = settings;
  const { minCleanableDirtyRatio: ratio, ...same } = shown;
  const millionths = ratio === undefined ? undefined : Math.round(ratio * MILLION);
  // This does not compile if `admin.proto` lacks a setting.
  const fields: Pick<WireLogSettings, keyof typeof same> = same;
  return { ...fields, minCleanableDirtyRatioMillionths: millionths };
}

/** Builds the request for these changes. It is the inverse of {@link requestedChanges}. */
export function requestOf(changes: Partial<LogSettings>): ChangeSettingsRequest {
  const sent = { ...changes };
  if ("segmentRecords" in sent) sent.segmentRecords ??= UNLIMITED_RECORDS;

  const unlimited = Object.entries(sent).flatMap(([key, value]) =>
    value === undefined ? (UNLIMITED_SETTINGS.get(key) ?? []) : [],
  );
  return { changes: toWireSettings(sent), unlimited };
}

/**
 * Returns the settings that a request changes. The value `undefined` means unlimited.
 * `src/statemachine/settings.ts` checks the values.
 * @throws LogError INVALID_ARGUMENT if the request removes the limit of a setting that needs one
 */
export function requestedChanges({
  changes,
  unlimited,
}: ChangeSettingsRequest): Partial<LogSettings> {
  const { minCleanableDirtyRatioMillionths: ratio, ...same } = changes ?? {};
  const settings: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(same)) if (value !== undefined) settings[key] = value;
  if (ratio !== undefined) settings["minCleanableDirtyRatio"] = ratio / MILLION;
  if (same.segmentRecords === UNLIMITED_RECORDS) settings["segmentRecords"] = undefined;

  const names = [...UNLIMITED_SETTINGS.values()];
  for (const name of unlimited) {
    if (!names.includes(name)) {
      throw new LogError("INVALID_ARGUMENT", `${name} cannot be unlimited`, {
        hint: `these can: ${names.join(", ")}`,
      });
    }
  }
  for (const [key, name] of UNLIMITED_SETTINGS) {
    if (unlimited.includes(name)) settings[key] = undefined;
  }
  return settings;
}
