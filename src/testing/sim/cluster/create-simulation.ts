import { type Random, seededRandom } from "../../../common/platform.ts";
import { type Feature, parseMix } from "../faults/mixes.ts";
import {
  drawKeyedTopic,
  drawKeyIndex,
  drawLimits,
  drawMaintenance,
  drawMaxLag,
  drawPolicySwitches,
  drawRemoteStorage,
  drawShortSegments,
  drawSimulationOptions,
  journalBytes,
  type OptionOverrides,
  type RunOptions,
} from "../options.ts";
import { optionsForSetup } from "../setup/plan.ts";
import { Simulation } from "./simulation.ts";

/** The number of spare hosts for new nodes. It is enough to replace each founder. */
const SPARE_HOSTS = 4;
/** The fraction of simulations that have as many features as a cluster can have at once. */
const ALL_FEATURES_SHARE = 1 / 3;
/**
 * The fraction of the remaining simulations that have each of the expensive features. In total,
 * half of all runs have each of them.
 */
const EXPENSIVE_SHARE = 1 / 4;
const EXPENSIVE: readonly Feature[] = ["logs", "queues", "kafka"];
/** Of the runs with retention and consumers, this fraction sets `retention.keep.unprocessed`. */
const KEEP_UNPROCESSED_SHARE = 1 / 3;
/**
 * Of the runs with Kafka clients, this fraction gives the log the settings of a new Kafka topic.
 */
const KAFKA_TOPIC_SHARE = 3 / 4;
const KAFKA_TOPIC = { messageTimestampType: "CreateTime", compactionKeepLastRecord: true } as const;
const TIME_WINDOWS = { compactionStrategy: "time-window" } as const;
/**
 * The disk space that a node reserves in runs with a queue and remote storage. A queue must keep
 * working on a nearly full disk, using reserved space. The default amount would run out, because
 * each upload of one of the simulation's tiny segments also writes a checkpoint file.
 */
const SPARE_BYTES_FOR_UPLOADS = 1 << 20;
/**
 * The smallest `maxUncommittedBytes` in runs with a permanent fault, where producers may flood a
 * log. With a smaller value, the leader could refuse appends before backpressure pauses the
 * producers' streams. Paused streams are served in turn, but a refused producer may starve (see
 * `limitsBelow`).
 */
const FLOODED_UNCOMMITTED_BYTES = 32 << 10;
/**
 * The smallest journal in runs that check how soon an overloaded cluster recovers. A smaller one
 * has room for so few records that a commit waits until dozens of logs have synced their segments.
 */
const OVERLOADED_JOURNAL_BYTES = 256 << 10;
/** In this fraction of the runs of a light mix, no segment gets full. */
const ONE_SEGMENT_SHARE = 2 / 3;

/**
 * Creates the cluster of a run, with the features of its fault mix and the sizes drawn from its
 * seed. No node is started yet.
 */
export function createSimulation(run: RunOptions, planted: OptionOverrides = {}): Simulation {
  const { seed, nodes, faults } = run;
  const { kinds, features = [], drawn: some = [], partitionsShare = 0, isLight } = parseMix(faults);
  const chosen = [...features, ...drawFeatures(seededRandom(seed ^ 0x0fea_7e5), some)];
  const has = (feature: Feature): boolean => chosen.includes(feature);
  const mayDivide = !has("logs") && !("logs" in planted);
  const partitions = mayDivide && seededRandom(seed ^ 0x9a_2717).next() < partitionsShare;

  const sizes = drawSimulationOptions(seededRandom(seed ^ 0x0512_e5), nodes);
  const random = seededRandom(seed ^ 0x11fe_5eed);
  const drawn = has("remote storage")
    ? drawRemoteStorage(random, sizes)
    : drawMaintenance(random, sizes, {
        always: kinds[0]?.maintenance === true,
        compacted: has("compaction"),
      });

  // The index comes with keys and settings, which must not mix with those that a test has chosen.
  const isIndexed = has("key index") && !("keyIndex" in planted || "settings" in planted);
  const log = isIndexed ? drawKeyIndex(random, drawn) : drawn;

  const mayKeep = log.maintenance === true && (has("names") || has("queues") || has("kafka"));
  const keeps = mayKeep && random.next() < KEEP_UNPROCESSED_SHARE;
  const kept = {
    ...log,
    ...(keeps && { settings: { ...log.settings, retentionKeepUnprocessed: true } }),
  };
  const lagged = drawMaxLag(random, kept);

  const isKafkaTopic = (planted.kafka ?? has("kafka")) && random.next() < KAFKA_TOPIC_SHARE;
  const mayHaveBacklog = has("queues") && kinds.some(({ backlog }) => backlog === true);
  return new Simulation(seed, {
    ...lagged,
    ...(mayHaveBacklog && has("remote storage") && { spareBytes: SPARE_BYTES_FOR_UPLOADS }),
    ...(isKafkaTopic && { settings: { ...lagged.settings, ...KAFKA_TOPIC } }),
    ...(has("members") && { nodes: nodes + SPARE_HOSTS, founders: nodes }),
    ...(kinds.some(({ permanent }) => permanent === true) && {
      maxUncommittedBytes: Math.max(drawn.maxUncommittedBytes, FLOODED_UNCOMMITTED_BYTES),
    }),
    ...(kinds.some(({ trigger }) => trigger === true) && {
      journalBytes: Math.max(journalBytes(drawn), OVERLOADED_JOURNAL_BYTES),
    }),
    // Named logs are created with a retention that is smaller than such a segment.
    ...(isLight && !has("logs") && random.next() < ONE_SEGMENT_SHARE && { segmentBytes: 1 << 20 }),
    fewClients: isLight,
    compression: has("compression"),
    ...(parseMix(faults).usesLz4 && { codec: "lz4" as const }),
    encryption: has("encryption"),
    names: has("names"),
    logs: has("logs") || partitions,
    partitions,
    queues: has("queues"),
    kafka: has("kafka"),
    conditions: has("conditions"),
    limits: has("small limits") ? drawLimits(seededRandom(seed ^ 0x0011_3175)) : undefined,
    ...optionsForSetup(run, drawn),
    ...(parseMix(faults).switchesPolicy && drawPolicySwitches(random)),
    ...(parseMix(faults).hasKeyedTopic && drawKeyedTopic(random, lagged)),
    ...(parseMix(faults).countsRecords && {
      settings: { ...lagged.settings, ...TIME_WINDOWS, ...drawShortSegments(random) },
    }),
    ...planted,
  });
}

function drawFeatures(random: Random, from: readonly Feature[]): readonly Feature[] {
  const all = random.next() < ALL_FEATURES_SHARE;
  // Compaction and remote storage exclude each other, because a compacted log stays on the nodes.
  const excluded: Feature = random.next() < 0.5 ? "compaction" : "remote storage";
  const isDrawn = (feature: Feature) =>
    random.next() < (EXPENSIVE.includes(feature) ? EXPENSIVE_SHARE : 0.6);
  return from.filter((feature) => feature !== excluded && (all || isDrawn(feature)));
}
