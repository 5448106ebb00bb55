import type { MemberIdentity } from "../../../kafka/groups/events.ts";
import { isSamePartition, partitionOf as splitLogName } from "../../../common/partition-name.ts";
import type { Operations } from "../clients/operations.ts";
import type { SimHost } from "../cluster/host.ts";
import { emptyKafkaRecord, type KafkaRecord } from "../observations/kafka-record.ts";
import { FIRST_PARTITIONS, type KafkaPorts } from "./ports.ts";

/** One log as its Kafka clients see it, with the record of what they saw. */
export class KafkaTopic {
  readonly name: string;
  readonly partition: number;
  /** The name of the group. A later log of the same name has it too, and must get no commit. */
  readonly group: string;
  readonly operations: Operations;
  readonly ports: KafkaPorts;
  readonly record: KafkaRecord = emptyKafkaRecord();
  /** The member id and generation of the member that most recently got an assignment. */
  lastClaim: Required<MemberIdentity> | undefined;
  /** A time at which the log had been created. */
  readonly #knownMs: number;

  constructor(operations: Operations, ports: KafkaPorts) {
    const { partition, topic } = splitLogName(operations.log.name);
    this.name = topic;
    this.partition = partition;
    this.group = `readers-of-${this.name}`;
    this.operations = operations;
    this.ports = ports;
    this.#knownMs = operations.nowMs;
    operations.programs.kafka = this.record;
  }

  /** Whether the group may have committed in the topic before this partition was added to it. */
  get mayBeNewerThanGroup(): boolean {
    const firstCommitMs = this.ports.firstCommitMs.get(this.group) ?? Infinity;
    return this.partition >= FIRST_PARTITIONS && firstCommitMs <= this.#knownMs;
  }

  /** Returns the topics of a request that concerns this log. */
  asking<Fields>(fields: Fields): [{ name: string; partitions: [Fields & { index: number }] }] {
    return [{ name: this.name, partitions: [{ index: this.partition, ...fields }] }];
  }

  /**
   * Whether the node may take the name for an earlier or a later log. Requests carry no id of their
   * topic, so the port cannot promise `own-log`, and the simulator does not let them arrive then.
   */
  isAmbiguousAt({ node }: SimHost): boolean {
    const { log, simulation } = this.operations;
    const isNamesake = ({ name }: { readonly name: string }) => isSamePartition(name, log.name);
    const changes = simulation.catalogueChanges.filter(isNamesake);
    const deletion = changes.findIndex(({ kind, id }) => kind === "delete" && id === log.id);
    if (deletion >= 0 && changes.findLastIndex(({ kind }) => kind === "create") > deletion) {
      return true;
    }
    return node?.logs().some((one) => isNamesake(one) && one.id !== log.id) === true;
  }
}

/** Returns what an answer says about the only partition that was asked for. */
export function partitionOf<Partition>(
  answer: { readonly topics: readonly { readonly partitions: readonly Partition[] }[] } | undefined,
): Partition | undefined {
  return answer?.topics[0]?.partitions[0];
}
