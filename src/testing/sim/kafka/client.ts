import { type Random, randomInteger } from "../../../common/platform.ts";
import type { KafkaCode } from "../../../kafka/errors.ts";
import type { Api } from "../../../kafka/protocol/api.ts";
import { API_VERSIONS, METADATA } from "../../../kafka/protocol/connect.ts";
import type { ClientProcess } from "../calls/client-process.ts";
import type { SimHost } from "../cluster/host.ts";
import { pick } from "../faults/nemesis.ts";
import { BrokerConnection } from "./broker-connection.ts";
import type { KafkaTopic } from "./topic.ts";

/** The stock clients wait this long before they try again (`retry.backoff.ms`). */
export const BACKOFF_MS = 100;
/**
 * The request timeout of clients that start after the random faults. It is long, because these
 * clients may run while other producers flood the log, which slows every commit.
 */
const CALM_TIMEOUT_MS = 5000;

/** With this version of ApiVersions, a client says that it wants to be sent to the leaders. */
const SEEKING_VERSION = 3;

/** After these errors, a stock client looks for the leader or coordinator, and tries again. */
const RETRIABLE: ReadonlySet<KafkaCode> = new Set([
  "COORDINATOR_LOAD_IN_PROGRESS",
  "COORDINATOR_NOT_AVAILABLE",
  "KAFKA_STORAGE_ERROR",
  "LEADER_NOT_AVAILABLE",
  "NOT_COORDINATOR",
  "NOT_ENOUGH_REPLICAS",
  "NOT_LEADER_OR_FOLLOWER",
  "REQUEST_TIMED_OUT",
]);

/** A client has a connection for each purpose, because a waiting request holds up later ones. */
export type Purpose = "records" | "group" | "lookup";

/** What all Kafka clients have: connections to brokers, and Metadata about the leader. */
export class KafkaClient {
  readonly name: string;
  readonly topic: KafkaTopic;
  readonly host: ClientProcess;
  readonly random: Random;
  /** `request.timeout.ms`, which is much shorter than the default, so that runs reach it. */
  readonly timeoutMs: number;
  /** The leader according to the latest Metadata. Undefined after an error. */
  leader: SimHost | undefined;
  /** A node that gets all lookups for as long as it believes that it leads. */
  misledBy: SimHost | undefined;
  /** If set, the client stays with any node, which then relays its batches and serves its reads. */
  isRelayed = false;
  readonly #lookupTimeoutMs: number;
  readonly #connections = new Map<string, BrokerConnection>();
  #refreshing: Promise<void> | undefined;
  /** The node that has left the last lookup without an answer. */
  #silent: SimHost | undefined;

  constructor(name: string, topic: KafkaTopic, host: ClientProcess, random: Random) {
    this.name = name;
    this.topic = topic;
    this.host = host;
    this.random = random;
    this.#lookupTimeoutMs = randomInteger(random, 1000, 3000);
    this.timeoutMs = topic.operations.stopped ? CALM_TIMEOUT_MS : this.#lookupTimeoutMs;
  }

  connectionTo(broker: SimHost, purpose: Purpose): BrokerConnection {
    const key = `${purpose} ${broker.nodeId}`;
    const known = this.#connections.get(key);
    if (known?.isOpen === true) return known;
    const { topic, host, random } = this;
    const opened = new BrokerConnection(topic, host, random, broker, (why) =>
      this.reportUnexpected(why),
    );
    if (!this.isRelayed) void opened.call(API_VERSIONS, {}, this.timeoutMs, SEEKING_VERSION);
    this.#connections.set(key, opened);
    return opened;
  }

  /**
   * Asks any node that is not retired, as if all were listed in `bootstrap.servers`. Like a stock
   * client, it turns to another node after a lookup has failed.
   */
  async askAny<Request, Response>(
    api: Api<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response | undefined> {
    const { log, simulation } = this.topic.operations;
    if (this.misledBy !== undefined && !log.isLedBy(this.misledBy)) this.misledBy = undefined;
    const hosts = simulation.hosts.filter(({ retired }) => !retired);
    const others = hosts.filter((host) => host !== this.#silent || hosts.length === 1);
    const broker = this.misledBy ?? (pick(this.random, others) as SimHost);

    const connection = this.connectionTo(broker, "lookup");
    const answer = await connection.call(api, request, this.#lookupTimeoutMs);
    this.#silent = answer === undefined ? broker : undefined;
    return answer;
  }

  /** Asks the leader. Resolves with undefined if none is found, or if it does not answer. */
  async askLeader<Request, Response>(
    api: Api<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response | undefined> {
    if (this.leader === undefined) await this.refresh();
    if (this.leader === undefined) return undefined;
    return this.connectionTo(this.leader, "records").call(api, request, this.timeoutMs);
  }

  /** Believes the Metadata of any node. Without leader epochs, a client cannot tell its age. */
  refresh(): Promise<void> {
    return (this.#refreshing ??= this.#readMetadata().finally(() => {
      this.#refreshing = undefined;
    }));
  }

  /** Refreshes the Metadata at an interval, like `metadata.max.age.ms`, until the process ends. */
  async keepFresh(everyMs: number): Promise<void> {
    for (;;) {
      await this.host.sleep(everyMs);
      await this.refresh();
    }
  }

  hostNamed(name: string | undefined): SimHost | undefined {
    return this.topic.operations.simulation.hosts.find(({ nodeId }) => nodeId === name);
  }

  /** Records an error unless a stock client tries again after it. Undefined is a lost answer. */
  expectRetriable(error: KafkaCode | undefined, api: Api): void {
    if (error === undefined || RETRIABLE.has(error)) return;
    if (error === "UNKNOWN_TOPIC_OR_PARTITION" && this.topic.operations.mayBeDeleted) return;
    this.reportUnexpected(`${error} from ${api.name}`);
  }

  reportUnexpected(error: string): void {
    const { nowMs, programs } = this.topic.operations;
    programs.surprises.push({ client: this.name, timeMs: nowMs, error });
  }

  async #readMetadata(): Promise<void> {
    const topics = [this.topic.name];
    const request = {
      topics,
      allowsCreation: false,
      asksClusterOperations: false,
      asksTopicOperations: false,
    };
    const answer = await this.askAny(METADATA, request);
    if (answer === undefined) return;

    const { error = "NONE" } = answer.topics[0] ?? {};
    if (error !== "NONE") this.expectRetriable(error, METADATA);

    const leaderId = answer.topics[0]?.partitions[this.topic.partition]?.leader;
    // A log's clients start only after its creation is committed, so its partition must be listed.
    if (error === "NONE" && leaderId === undefined) {
      this.reportUnexpected(`Metadata without partition ${this.topic.partition}`);
    }
    const broker = this.isRelayed
      ? pick(this.random, answer.brokers)
      : answer.brokers.find(({ id }) => id === leaderId);
    this.leader = this.hostNamed(broker?.host);
  }
}
