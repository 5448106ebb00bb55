import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import kafkajs from "kafkajs";
import { SHORT_RUN_FLAGS } from "../real-kafka/broker.ts";
import { KafkaCluster } from "../real-kafka/kafka-cluster.ts";
import { repositoryPath } from "../support/repository-path.ts";
import { ask, type Brokers, commitOf, KAFKA_SETTINGS, kafkaBrokers } from "./brokers.ts";
import { connectWorker } from "./clients.ts";
import { check, expected, type Finding, newDirectory, Trial } from "./trial.ts";

type Settings = Readonly<Record<string, string>>;

/** Topics by name, with the settings that must arrive and those that the other system lacks. */
type Topics = Readonly<Record<string, { readonly shared: Settings; readonly foreign: Settings }>>;

const DAY_MS = 86_400_000;
const RECORDS = 100;
const COMPACTED = { "cleanup.policy": "compact", "min.compaction.lag.ms": "60000" };
const LIMITED = { "retention.ms": `${90 * DAY_MS}`, "retention.bytes": "5000000000" };

const OF_BALSA: Topics = {
  kept: { shared: { "retention.ms": "-1" }, foreign: {} },
  limited: {
    shared: LIMITED,
    foreign: { "key.index": "true", "retention.keep.unprocessed": "true" },
  },
  compacted: { shared: COMPACTED, foreign: { "segment.bytes": "65536" } },
};

const OF_KAFKA: Topics = {
  limited: { shared: LIMITED, foreign: { "message.timestamp.after.max.ms": "60000" } },
  compacted: { shared: COMPACTED, foreign: { "max.message.bytes": "2097164" } },
};

/** With these settings, Kafka deletes expired records before the trial reads them. */
const PROMPT_RETENTION = ["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"];

/** Without these lines of the guide, MirrorMaker chooses by itself which settings it copies. */
const CHOICE_OF_SETTINGS = /^.*(use\.defaults\.from|config\.properties\.exclude).*$/gm;

function propertiesOfGuide(): string {
  const guide = readFileSync(repositoryPath("docs/guide/kafka-migration.md"), "utf8");
  const [, text = ""] = /```properties\n(.*?)```/s.exec(guide) ?? [];
  check(text !== "", "the guide has no properties file");
  return text;
}

/** Edits the properties of the guide, and fails if the guide no longer has such a place. */
function edited(text: string, place: RegExp, value: string): string {
  if (text.search(place) < 0) {
    throw new Error(`the guide's properties lack ${place}: adapt this script`);
  }
  return text.replace(place, value);
}

function writeProperties(text: string, from: Trial, to: Trial): string {
  const path = join(from.directory, "move.properties");
  const edits: readonly (readonly [RegExp, string])[] = [
    [/(?<=old.bootstrap.servers = ).*/, from.list],
    [/(?<=new.bootstrap.servers = ).*/, to.list],
    [/(?<=new.topics = ).*/, `${from.name}-.*`],
    [/factor = 3/g, `factor = ${to.brokers.addresses.length}`],
    // MirrorMaker names its state after the source, and each move needs its own.
    [/\bold\b/g, from.name],
  ];
  const adapted = edits.reduce((before, edit) => edited(before, ...edit), text);

  // This spares the worker a search through all classes.
  writeFileSync(path, `${adapted}new.plugin.discovery = service_load\n`);
  return path;
}

/** Writes records that are 30 days old, and commits their end for the trial's group. */
async function fill({ brokers, name: groupId }: Trial, topic: string): Promise<void> {
  const logLevel = kafkajs.logLevel.NOTHING;
  const kafka = new kafkajs.Kafka({ brokers: [...brokers.addresses], logLevel });
  const producer = kafka.producer({ idempotent: true });
  const timestamp = `${Date.now() - 30 * DAY_MS}`;
  const messages = Array.from({ length: RECORDS }, (_, at) => ({
    key: `${at}`,
    value: `${at}`,
    timestamp,
  }));
  await producer.connect();
  try {
    await producer.send({ topic, messages });
  } finally {
    await producer.disconnect();
  }
  const partitions = [{ partition: 0, offset: `${RECORDS}` }];
  await ask(brokers, `a commit by ${groupId}`, (admin) =>
    admin.setOffsets({ groupId, topic, partitions }).then(() => true),
  );
}

async function settingsOf(brokers: Brokers, name: string, configNames: string[]): Promise<string> {
  const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name, configNames }];
  const answer = await ask(brokers, `the settings of ${name}`, (admin) =>
    admin.describeConfigs({ resources, includeSynonyms: false }),
  );
  const entries = answer.resources.flatMap(({ configEntries }) => configEntries);
  return entries
    .map((one) => `${one.configName}=${one.configValue}`)
    .toSorted()
    .join(" ");
}

async function move(from: Trial, to: Trial, topics: Topics, text: string): Promise<Finding[]> {
  for (const [kind, { foreign, shared }] of Object.entries(topics)) {
    await fill(from, await from.topic(`-${kind}`, { ...shared, ...foreign }));
  }
  from.start(connectWorker("mirror.MirrorMaker", writeProperties(text, from, to)));
  const findings: Finding[] = [];
  for (const [kind, { shared }] of Object.entries(topics)) {
    const topic = `${from.name}-${kind}`;
    const stateAt = async (side: Trial): Promise<string> => {
      const position = await commitOf(side.brokers, from.name, topic, RECORDS);
      const settings = await settingsOf(side.brokers, topic, Object.keys(shared));
      return `${(await side.read(topic)).length} records, group at ${position}, ${settings}`;
    };
    // Asking for a missing topic could create it before MirrorMaker does.
    await ask(to.brokers, `a copy of ${topic}`, async (admin) =>
      (await admin.listTopics()).includes(topic),
    );
    findings.push(expected(topic, await stateAt(to), await stateAt(from)));
  }
  return findings;
}

/**
 * MirrorMaker moves topics and a group out to a broker of Kafka, and others in from there. It does
 * so with the guide's file, and with its own choice of settings.
 */
export async function mirror({ brokers, client }: Trial): Promise<readonly Finding[]> {
  const isBalsa = brokers.topicOfGroups === "default";
  if (client.java === undefined || !isBalsa) return [];
  const guide = propertiesOfGuide();
  const plain = edited(guide, CHOICE_OF_SETTINGS, "");
  const cluster = await KafkaCluster.start({
    directory: newDirectory(),
    size: 1,
    settings: [...KAFKA_SETTINGS, ...PROMPT_RETENTION],
    javaFlags: SHORT_RUN_FLAGS,
  });
  const kafka = kafkaBrokers(cluster);
  const moves = [
    ["guide-out", brokers, kafka, OF_BALSA, guide],
    ["guide-in", kafka, brokers, OF_KAFKA, guide],
    ["plain-out", brokers, kafka, OF_BALSA, plain],
    ["plain-in", kafka, brokers, OF_KAFKA, plain],
  ] as const;
  const findings: Finding[] = [];
  try {
    for (const [name, source, target, topics, text] of moves) {
      const [from, to] = [new Trial(source, client, name), new Trial(target, client, name)];
      findings.push(...(await from.run(() => move(from, to, topics, text))));
    }
  } finally {
    await cluster.remove();
  }
  return findings;
}
