import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { waitForMembers, withoutCoordinator } from "./brokers.ts";
import { CLIENTS } from "./clients.ts";
import type { Program } from "./program.ts";
import type { Finding, Trial } from "./trial.ts";

/** The classes that Kafka's scripts start, such as `kafka-topics.sh`. */
const CLASSES: Readonly<Record<string, string>> = {
  topics: "org.apache.kafka.tools.TopicCommand",
  configs: "org.apache.kafka.tools.ConfigCommand",
  "console-producer": "org.apache.kafka.tools.ConsoleProducer",
  "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
  "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
  "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
  "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
  "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
};

/**
 * One command of a tool. Its answer is the part of its output that `right` matches, with any white
 * space read as one blank.
 */
type Step = readonly [question: string, command: string, right: RegExp];

const READ = "console-consumer --topic menu --from-beginning";
const GROUP = "consumer-groups --group cooks";

const BEFORE_THE_KILL: readonly Step[] = [
  ["topics --create", "topics --create --topic menu", /Created topic menu/],
  ["console-producer", "console-producer --topic menu < a b c d e", /exit 0/],
  ["topics --list", "topics --list", /\bmenu\b/],
  ["topics --alter", "topics --alter --topic menu --partitions 2", /exit 0/],
  [
    "configs --alter",
    "configs --alter --topic menu --add-config retention.ms=86400000",
    /Completed/,
  ],
  ["console-consumer", `${READ} --group cooks --max-messages 5`, /a b c d e/],
  ["topics --describe", "topics --describe --topic menu", /PartitionCount: 2 ReplicationFactor: 3/],
  ["log-dirs", "log-dirs --describe --topic-list menu", /"partition":"menu-0"(?=,"size":[1-9])/],
  ["delete-records", "delete-records --offset-json-file FILE", /menu-0 low_watermark: 2/],
];

const WITHOUT_A_BROKER: readonly Step[] = [
  ["read after deletion", `${READ} --max-messages 3`, /c d e/],
  ["get-offsets", "get-offsets --topic menu", /menu:0:5 menu:1:0/],
  ["get-offsets --time", "get-offsets --topic menu --time earliest", /menu:0:2 menu:1:0/],
  ["configs --describe", "configs --describe --topic menu", /retention.ms=86400000/],
  ["groups --describe", `${GROUP} --describe`, /cooks menu 0 5 5 0/],
  [
    "--reset-offsets",
    `${GROUP} --reset-offsets --topic menu:0 --to-offset 3 --execute`,
    /menu 0 3/,
  ],
  ["read after the reset", `${READ} --group cooks --max-messages 2`, /d e(?= Processed)/],
];

/** The group `waiters` has a member during these steps. */
const AFTER_THE_RESTART: readonly Step[] = [
  ["--list --state", "consumer-groups --list --state", /waiters Stable/],
  [
    "--list --state empty",
    "consumer-groups --list --state empty",
    /(?<!waiters.*)cooks Empty(?!.*waiters)/,
  ],
  ["--delete-offsets", `${GROUP} --delete-offsets --topic menu`, /menu 0 Successful/],
  ["read without offsets", `${READ} --group cooks --max-messages 3`, /c d e/],
  ["groups --delete", `${GROUP} --delete`, /was successful/],
  ["--delete-config", "configs --alter --topic menu --delete-config retention.ms", /Completed/],
  ["topics --delete", "topics --delete --topic menu", /exit 0/],
];

async function take(shell: Program, [question, command, right]: Step, file: string) {
  const from = shell.lines.length;
  shell.write([command.replace(/\S+/, (tool) => CLASSES[tool] ?? tool).replace("FILE", file)]);
  const exit = await shell.until(command, () =>
    shell.lines.slice(from).find((line) => line.startsWith("exit ")),
  );
  const said = shell.lines.slice(from).join(" ").replaceAll(/\s+/g, " ");
  const match = exit === "exit 0" ? right.exec(said)?.[0] : undefined;
  return { question, answer: match ?? said.slice(0, 1000), isRight: match !== undefined };
}

/** An operator uses Kafka's command-line tools before, during and after the loss of a broker. */
export async function tools(trial: Trial): Promise<readonly Finding[]> {
  if (trial.client.java === undefined) return [];
  const file = join(trial.directory, "offsets.json");
  const partitions = [{ topic: "menu", partition: 0, offset: 2 }];
  writeFileSync(file, JSON.stringify({ version: 1, partitions }));
  const shell = trial.start(trial.client.java("Tools", trial.list));
  const findings: Finding[] = [];
  const takeAll = async (steps: readonly Step[]): Promise<void> => {
    for (const step of steps) findings.push(await take(shell, step, file));
  };
  await takeAll(BEFORE_THE_KILL);
  await withoutCoordinator(trial.brokers, () => takeAll(WITHOUT_A_BROKER));
  trial.start(CLIENTS.kcat().consume(trial.list, "waiters", "default", ["menu"]));
  await waitForMembers(trial.brokers, "waiters", 1);
  await takeAll(AFTER_THE_RESTART);
  return findings;
}
