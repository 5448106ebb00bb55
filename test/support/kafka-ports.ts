import { isSamePartition } from "../../src/common/partition-name.ts";
import { seededRandom } from "../../src/common/platform.ts";
import type { Decompress, KafkaCaller as Identified } from "../../src/kafka/context.ts";
import { KafkaService } from "../../src/kafka/service.ts";
import { ALL_RIGHTS } from "../../src/common/rights.ts";
import type { NodeService } from "../../src/service/handlers.ts";
import type { LogSettings } from "../../src/statemachine/settings.ts";
import type { SmallCluster } from "./small-cluster.ts";
import { KafkaCaller } from "./kafka-caller.ts";

type Identify = (token: string | undefined) => Identified;

const ANYBODY: Identify = () => ({ identity: "anybody", rights: ALL_RIGHTS });

/** The Kafka services of simulated nodes, which a test reaches without a network. */
export class KafkaPorts {
  decompress: Decompress = () => Promise.reject(new Error("this test does not compress"));
  readonly topics = { autoCreate: false, partitions: 1 };
  readonly #services = new WeakMap<NodeService, KafkaService>();
  readonly #random = seededRandom(1);
  readonly #cluster: SmallCluster;

  constructor(cluster: SmallCluster) {
    this.#cluster = cluster;
  }

  serviceOf(nodeId: string): KafkaService {
    const { service } = this.#cluster.host(nodeId);
    if (service === undefined) throw new Error(`${nodeId} does not run`);
    service.context.kafka.address = `${nodeId}:7500`;
    const decompress: Decompress = (...given) => this.decompress(...given);
    const kafka =
      this.#services.get(service) ??
      new KafkaService({ service, random: this.#random, decompress, topics: this.topics });
    this.#services.set(service, kafka);
    return kafka;
  }

  /** @param seeksLeaders false for a client like kafkajs, which a node serves in all partitions */
  connect(
    nodeId: string,
    identify = ANYBODY,
    seeksLeaders = true,
  ): KafkaCaller & { hangUp(): void; refusals: string[] } {
    const refusals: string[] = [];
    const caller = new KafkaCaller((bytes) => connection.receive(bytes));
    const close = () => {
      connection.closed();
      caller.closed();
    };
    const connection = this.serviceOf(nodeId).connect({
      remote: "client:1",
      write: (bytes) => {
        caller.received(bytes);
        return true;
      },
      pause: () => undefined,
      resume: () => undefined,
      used: () => undefined,
      end: close,
      destroy: close,
      refused: (_, what) => void refusals.push(what),
      identify,
    });
    connection.seeksLeaders = seeksLeaders;
    return Object.assign(caller, { hangUp: close, refusals });
  }

  /** Waits until a node leads the log and accepts appends, and returns the node's name. */
  async leaderOf(topic = "default", except?: string): Promise<string> {
    const find = () =>
      this.#cluster.nodes
        .flatMap((node) => (node.nodeId === except ? [] : node.logs()))
        .find((log) => isSamePartition(log.name, topic) && log.recoveredReplica?.proposals.open);
    await this.#cluster.until(`${topic} has a leader`, () => find() !== undefined);
    return find()?.nodeId as string;
  }

  async createTopic(name: string, settings: Partial<LogSettings> = {}): Promise<string> {
    const { id } = await this.#cluster.result(
      (await this.#cluster.leader()).catalogue.create(name, settings),
    );
    await this.#cluster.until("all know its leader", () =>
      this.#cluster.nodes.every((n) => n.find(id)?.healthy),
    );
    return id;
  }

  /** Leaves all logs without a leader, while each node still gets the status of the others. */
  async stopElections(): Promise<void> {
    for (const { nodeId } of this.#cluster.nodes) {
      const { members } = (this.#cluster.host(nodeId).service as NodeService).context;
      const ask = members.ask.bind(members);
      members.ask = async (...given) => ({ ...(await ask(...given)), role: "follower" });
      this.#cluster.isolate(nodeId);
    }
    await this.#cluster.simulation.runFor(3000);
  }
}
