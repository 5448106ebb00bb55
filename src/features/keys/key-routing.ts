import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { withReason } from "../../common/error-reasons.ts";
import { LogError } from "../../common/errors.ts";
import { logSuffix } from "../../common/log-hints.ts";
import { namesOnePartition, partitionOf, type TopicName } from "../../common/partition-name.ts";
import type { CheckedBatch } from "../../replica/appends/append-api.ts";
import { requireVersion } from "../../replica/cluster-versions.ts";
import type { Feature } from "../../replica/feature.ts";
import type { Replica } from "../../replica/replica.ts";
import { settingsInForce } from "../../replica/settings-in-force.ts";
import { type LogSettings, looksUpKeys } from "../../statemachine/settings.ts";
import type { FeatureContext } from "../context.ts";
import { KeyVerifier } from "./key-verifier.ts";
import type { KeyRoutingApi } from "./keys-api.ts";
import {
  hasKeys,
  MOVE_A_TOPIC,
  stillExtending,
  type StrayKey,
  strayIn,
  strayText,
} from "./stray-keys.ts";
import { TopicPartitions } from "./topic-partitions.ts";

/** Applies the setting `key.routing` to the appends of one partition. */
export class KeyRouting implements Feature, KeyRoutingApi {
  readonly verifier: KeyVerifier;
  readonly #context: FeatureContext;
  readonly #settings: Replica["settings"];
  readonly #partitions: TopicPartitions;

  constructor(context: FeatureContext, { proposals, settings }: Replica) {
    this.#context = context;
    this.#settings = settings;
    this.#partitions = new TopicPartitions(context);
    this.verifier = new KeyVerifier(context, { proposals, settings }, this.#partitions);
  }

  get isAny(): boolean {
    const settings = settingsInForce(this.#context);
    if (settings.keyRouting === "hash" || !looksUpKeys(settings)) return false;

    const [first, second] = this.#partitions.all;
    if (settings.keyRouting === "any") {
      return second !== undefined || namesOnePartition(this.#context.logRef.name);
    }
    return first !== undefined && this.#context.keysOf(first.id)?.keyRouting.stray !== undefined;
  }

  get isExtending(): boolean {
    const { keyPartitions = 1, keyRouting, keyVerification } = settingsInForce(this.#context);
    if (keyRouting !== "hash") return false;
    return keyVerification !== undefined || keyPartitions < this.#partitions.all.length;
  }

  get wayOn(): string {
    if (settingsInForce(this.#context).keyRouting !== "any") return MOVE_A_TOPIC;
    const { topic } = partitionOf(this.#context.logRef.name);
    const command = `\`balsa config set key.routing=hash${logSuffix(topic)}\``;
    return `run ${command}; if that finds a key in the wrong partition, ${MOVE_A_TOPIC}`;
  }

  get stray(): StrayKey | undefined {
    return this.verifier.stray;
  }

  requestHash(): Promise<void> {
    return this.verifier.request();
  }

  checkSettings({ keyRouting = "auto" }: Partial<LogSettings>, decides: boolean): void {
    if (keyRouting === "auto" || !decides) return;
    requireVersion(this.#context, SINCE_VERSION.keyRouting, "the setting key.routing");
  }

  /**
   * Settings that this leader has proposed count too. So no stray key follows the entry that begins
   * a verification, which needs to search only the records before that entry.
   */
  checkAppend({ payload }: CheckedBatch): LogError | undefined {
    if (this.isExtending && hasKeys(payload)) return stillExtending();

    const applied = settingsInForce(this.#context);
    const settings = refusesStrays(applied) ? applied : this.#settings.proposed;
    if (settings === undefined || !refusesStrays(settings)) return undefined;

    // After an extension, this node's list of logs may be behind the settings.
    const known = this.#partitions.all.length;
    const partitions = Math.max(known, settings.keyPartitions ?? 1);
    const found = strayIn(payload, this.#context.logRef.name, partitions);
    if (found === undefined) return undefined;

    const what = `record ${found.offset + 1} of the batch ${strayText(found)}`;
    if (settings.keyRouting !== "hash" || known < partitions) {
      return new LogError("UNAVAILABLE", `the keys of the topic are being verified, and ${what}`, {
        hint: "try again",
      });
    }
    return withReason("strayKey", strayRefusal(what, partitionOf(found.log).topic));
  }
}

function refusesStrays({ keyRouting, keyVerification }: LogSettings): boolean {
  return keyRouting === "hash" || keyVerification !== undefined;
}

function strayRefusal(what: string, topic: TopicName): LogError {
  return new LogError("INVALID_ARGUMENT", `the topic has key.routing=hash, and ${what}`, {
    hint:
      `append to ${topic}, which chooses the partition; a Kafka client needs Java's partitioner, ` +
      "such as partitioner=murmur2_random in librdkafka and kcat",
  });
}
