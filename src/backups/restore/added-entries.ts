import { crc32 } from "node:zlib";
import { type NodeId, Offset } from "../../common/brand.ts";
import { sizeText } from "../../common/text/event-text.ts";
import { logSuffix } from "../../common/log-hints.ts";
import { checkTopicName, cipherOf, type LogId, sequenceOf } from "../../common/log-id.ts";
import { partitionName } from "../../common/partition-name.ts";
import { byCreation, logsOfTopic, topicOf } from "../../common/topics.ts";
import type { CatalogueControl, LogDescriptor } from "../../statemachine/catalogue.ts";
import type { Control } from "../../statemachine/control.ts";
import { isGroup } from "../../statemachine/positions.ts";
import { deletes, type LogSettings } from "../../statemachine/settings.ts";
import type { StampInput, Voter } from "../../storage/types.ts";
import { ageText } from "../../common/text/quantity.ts";
import { roundRobinLeader } from "../../node/named-logs/initial-identity.ts";
import { additionOf } from "../added-partitions.ts";
import {
  controlEntry,
  type LogExtent,
  membersEntry,
  type NewLog,
  readerControls,
  stoppedGroupWarnings,
} from "../offline-entries.ts";
import { queueWarnings } from "../offline-queues.ts";
import { differentSettingsWarning } from "../rescue/topic-settings.ts";
import { firstOffsetOf } from "./best-copy.ts";
import type { PlannedLog, RestorePlan } from "./restore-plan.ts";

/*
 * The entries that a restore appends to the logs of the backups, and its warnings about what the
 * nodes will do after the start.
 */

/** The cluster that a restore creates. */
export interface NewCluster<Member = Voter> {
  readonly voters: readonly Member[];
  readonly clusterVersion: number;
  /** If true, retention is turned off in all logs. */
  readonly keepAll: boolean;
}

/** Returns the descriptors of the plan's named logs, with the new nodes as founders. */
export function descriptorsOf(
  { logs: [main, ...named] }: RestorePlan,
  { voters, clusterVersion, keepAll }: NewCluster,
): readonly LogDescriptor[] {
  return named.map(({ cipherId, id, name, settings, contents }, at) => {
    const firstChain = contents.firstChain ?? crc32(id);
    const listed = main.state.catalogue.logs.find((log) => log.id === id);
    const own = { id, name, ...cipherOf({ cipherId }), settings, clusterVersion, firstChain };
    const addition = additionOf(own, main.state, clusterVersion);
    // The restored log may end before the entries of its origin, and must be able to lead anyway.
    const founded = { ...(listed ?? own), ...addition, origin: undefined };

    // An empty partition takes the topic's current settings, because they may have changed since
    // the partition was created.
    const followsTopic = contents.end.index === 0 && logsOfTopic(named, name).length > 1;
    const log = followsTopic ? { ...founded, settings, clusterVersion } : founded;
    const first = keepAll && contents.end.index === 0 ? unlimited(log.settings) : log.settings;
    return { ...log, settings: first, voters, preferred: roundRobinLeader(at, voters) };
  });
}

/** Returns the entries that make the restored catalogue list exactly these logs. */
export function catalogueChanges(
  { logs }: RestorePlan,
  descriptors: readonly LogDescriptor[],
  { voters, clusterVersion }: NewCluster,
): readonly CatalogueControl[] {
  const [{ state, settings }] = logs;
  const { created, logs: listed } = state.catalogue;
  const isGone = (id: LogId) => !logs.some((log) => log.id === id);

  // A log counts as deleted only once the catalogue has passed its sequence number. Until then, a
  // group or queue that reads it would wait for ever, so such a source is created and deleted.
  const sources = logs.flatMap(sourcesOf);
  const unknown = [...new Set(sources)].filter((id) => isGone(id) && sequenceOf(id) > created);
  const name = partitionName(checkTopicName("deleted"), 0, 1);
  const placeholder = { name, voters, preferred: [], settings, clusterVersion };
  const passed = unknown.map((id) => ({ ...placeholder, id, firstChain: 0 }));

  return [
    ...listed.filter(({ id }) => isGone(id)).map(deletionOf),
    ...[...descriptors, ...passed].sort(byCreation).flatMap((log) => {
      const creation = { control: "createLog", log } as const;
      return isGone(log.id) ? [creation, deletionOf(log)] : [creation];
    }),
  ];
}

function deletionOf({ id }: LogDescriptor): CatalogueControl {
  return { control: "deleteLog", id };
}

/**
 * Returns the entries to append after the last restored entry of `log`.
 * @param running the logs that the cluster has besides those of the plan
 */
export function addedEntries(
  plan: RestorePlan,
  log: PlannedLog,
  { voters, clusterVersion, keepAll }: NewCluster<Pick<Voter, "nodeId">>,
  preferred: readonly NodeId[],
  running: readonly LogExtent[] = [],
): readonly StampInput[] {
  const { configuration, logStartOffset, remote, settings } = log.state;
  const members = {
    voters: voters.map(({ nodeId }) => nodeId),
    ...(preferred.length > 0 && { preferred }),
  };

  const controls: Control[] = [];
  // A trim is needed in two cases. The trim that deleted the first segments may lie after the
  // restored end. And with remote storage, the log refers to objects of the old cluster, which may
  // have been deleted.
  if (firstOffsetOf(log) > logStartOffset || remote !== undefined) {
    controls.push({ control: "trim", logStartOffset: Offset(firstOffsetOf(log)) });
  }

  const isPartition = logsOfTopic(plan.logs, log.name).length > 1;
  if (settings !== undefined && (keepAll || isPartition)) {
    if (isPartition && log.state.clusterVersion < clusterVersion) {
      controls.push({ control: "version", version: clusterVersion });
    }
    const wanted = isPartition ? log.settings : settings;
    controls.push({ control: "settings", settings: keepAll ? unlimited(wanted) : wanted });
  }

  return [
    // The new members replace those of the old cluster, if the log names any.
    ...(configuration === undefined ? [] : [membersEntry(members)]),
    ...[...controls, ...readerControls(log.state, newLogsOf(plan), running)].map(controlEntry),
  ];
}

export function unlimited(settings: LogSettings): LogSettings {
  return { ...settings, retentionMs: undefined, retentionBytes: undefined };
}

function newLogsOf({ logs }: RestorePlan): readonly NewLog[] {
  return logs.map((log) => ({
    ...log,
    firstOffset: firstOffsetOf(log),
    nextOffset: log.contents.end.offset,
  }));
}

/** Returns the ids of the other logs that the groups and queues of a log read. */
function sourcesOf({ state }: PlannedLog): readonly LogId[] {
  const readers = [...state.positions.all(), ...state.queues.all().map((one) => one.definition)];
  return readers.flatMap(({ source }) => source ?? []);
}

/** Returns warnings about groups and queues that are stopped or whose records are missing. */
export function readerWarnings(
  plan: RestorePlan,
  running: readonly LogExtent[] = [],
): readonly string[] {
  const logs = newLogsOf(plan);
  const cutOff = logs.flatMap(({ id, name, state }) => {
    const { length } = state.positions.all().filter(({ kind, next, source = id }) => {
      const read = [...logs, ...running].find((one) => one.id === source);
      // A Kafka group's position is deleted with its topic.
      if (read === undefined) return kind === "group";
      return isGroup({ kind }) && next < read.firstOffset;
    });

    if (length === 0) return [];
    return (
      `the log ${name} has groups whose next records are not restored (${length}): ` +
      `see \`balsa group list${logSuffix(name)}\``
    );
  });

  return [...stoppedGroupWarnings(logs, running), ...cutOff, ...queueWarnings(logs, running)];
}

/** Warns of each topic whose newest settings are not known. */
export function settingsWarnings({ logs }: RestorePlan): readonly string[] {
  const topics = logs.flatMap((log) => (log.hasMergedSettings === true ? topicOf(log.name) : []));
  return [...new Set(topics)].map(differentSettingsWarning);
}

/** Returns a warning for each log with records that retention will delete soon after the start. */
export function retentionWarnings({ logs }: RestorePlan, wallMs: number): readonly string[] {
  return logs.flatMap(({ contents, hasStateMachine, name, settings, state }) => {
    if (hasStateMachine === true) return [];

    const { activeBytes, end, manifest, segments } = contents;
    const inForce = logsOfTopic(logs, name).length > 1 ? settings : state.settings;
    const { retentionMs = Number.POSITIVE_INFINITY } = inForce ?? {};

    let bytes = 0;
    if (inForce !== undefined && deletes(inForce)) {
      for (const file of manifest?.files ?? []) {
        if (file.lastTimestamp + retentionMs < wallMs) bytes += file.bytes;
      }
    }
    for (const [at, { file, footer }] of segments.entries()) {
      if (Math.min(footer.lastTimestamp, end.timestamp) + retentionMs < wallMs) {
        bytes += at === segments.length - 1 ? activeBytes : file.bytes;
      }
    }

    if (bytes === 0 || end.offset === state.logStartOffset) return [];
    return (
      `${sizeText(bytes)} of the log ${name} are older than retention.ms ` +
      `(${ageText(retentionMs)}): the nodes delete them soon after the start; ` +
      "restore with --keep-all to keep them"
    );
  });
}
