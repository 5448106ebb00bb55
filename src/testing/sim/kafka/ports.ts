import { type Random, randomInteger, seededRandom } from "../../../common/platform.ts";
import { KafkaError } from "../../../kafka/errors.ts";
import { KafkaService } from "../../../kafka/service.ts";
import type { TopicDefaults } from "../../../node/config/config.ts";
import type { NodeService } from "../../../service/handlers.ts";
import type { SimHost } from "../cluster/host.ts";
import type { Simulation } from "../cluster/simulation.ts";
import type { SimKafkaPort } from "./socket.ts";

/** The number of partitions that a new topic gets by default (`num.partitions`). */
export const FIRST_PARTITIONS = 2;

/**
 * The Kafka ports of the nodes of one simulation. They are kept apart from the hosts, so that a
 * simulation without them loads none of their code.
 */
export class KafkaPorts {
  /** When each group of the simulated consumers first sent a commit, for any partition. */
  readonly firstCommitMs = new Map<string, number>();
  readonly #topics: TopicDefaults;
  readonly #random: Random;
  readonly #ports = new WeakMap<NodeService, SimKafkaPort>();

  constructor({ options, seed }: Simulation) {
    // Topics are created on first use only in runs that test partitions. In other runs, that would
    // let Kafka clients recreate the logs that the simulation has deleted.
    this.#topics = { autoCreate: options.partitions === true, partitions: FIRST_PARTITIONS };
    this.#random = seededRandom(seed ^ 0x0ca_f4a);
  }

  /** Returns a random generator for a port or a client, without a draw from the simulation's. */
  fork(): Random {
    return seededRandom(randomInteger(this.#random, 0, 0x7fff_ffff));
  }

  /** Returns the port of the host's process, or undefined while that is down or starting. */
  forHost({ process, service }: SimHost): SimKafkaPort | undefined {
    if (service === undefined) return undefined;
    return this.#ports.getOrInsertComputed(service, () => ({
      process,
      service: new KafkaService({
        service,
        random: this.fork(),
        decompress,
        topics: this.#topics,
      }),
    }));
  }
}

/** The codecs need Node's threads, which neither simulated time nor a browser can wait for. */
function decompress(codec: string): never {
  throw new KafkaError("UNSUPPORTED_COMPRESSION_TYPE", `the simulator lacks ${codec}`);
}
