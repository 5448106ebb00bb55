// This file builds the advice about consumer groups that `balsa check` and `balsa group` print.
import { nameInCommand, withLogFlag } from "../../common/log-hints.ts";
import { topicOf } from "../../common/topics.ts";

export interface AdvisedGroup {
  /** The name of the group, or undefined if the name is encrypted. */
  readonly name: string | undefined;
  /**
   * The value of `--log` with which `balsa group` finds the group. For a Kafka group, that value
   * names a partition.
   */
  readonly log: string | undefined;
  readonly isOfKafka: boolean;
  /** A name such as `model@0` for one position of a group whose source has partitions. */
  readonly position?: string | undefined;
}

/** The nodes do not know whether a program gives `work` a `position`, which undoes a seek. */
const UNLESS_OWN = ", unless its program stores the position itself";

export function lostAdvice(group: AdvisedGroup): string {
  return `${seekCommand(group, "start")} accepts the loss${UNLESS_OWN}`;
}

export function stoppedAdvice(group: AdvisedGroup): string {
  return `${seekCommand(group, "OFFSET")} lets it continue there, without the records before`;
}

export function noConsumerAdvice(group: AdvisedGroup): string {
  return (
    "start its consumer, unless it runs on a schedule; " +
    `if nobody needs the group, ${deletionAdvice(group)}`
  );
}

export function stuckAdvice(group: AdvisedGroup): string {
  const skip = seekCommand(group, "OFFSET");
  return (
    "its consumer may hang in a record, or fail there each time; " +
    `repair and restart it, or skip records for good with ${skip}${UNLESS_OWN}`
  );
}

export function deletionAdvice({ isOfKafka, log, name }: AdvisedGroup): string {
  const group = nameInCommand(name);
  return isOfKafka
    ? `\`balsa group delete ${group} --kafka --log default\` deletes its positions ` +
        "in all topics"
    : withLogFlag(
        `\`balsa group delete ${group}\` deletes it with its position`,
        log && topicOf(log),
      );
}

function seekCommand({ isOfKafka, log, name, position = name }: AdvisedGroup, to: string): string {
  const kafka = isOfKafka ? " --kafka" : "";
  return withLogFlag(`\`balsa group seek ${nameInCommand(position)} --to ${to}${kafka}\``, log);
}
