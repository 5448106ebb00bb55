import { isDefaultLog } from "../../../common/log-id.ts";
import type { ClientProcess } from "../calls/client-process.ts";
import { RestartedProgram } from "../clients/restarted-program.ts";
import { KafkaClient } from "./client.ts";
import type { KafkaTopic } from "./topic.ts";

/** A user's program on a Kafka client. */
export abstract class KafkaProgram extends RestartedProgram {
  readonly #topic: KafkaTopic;
  readonly #isDone: () => boolean;
  #runs = 0;

  /** @param isDone By default, the program works until all clients are stopped. */
  constructor(
    name: string,
    topic: KafkaTopic,
    thinkMsMax: () => number,
    isDone = () => topic.operations.stopped,
  ) {
    super(name, topic.operations, thinkMsMax, topic.ports.fork());
    this.#topic = topic;
    this.#isDone = isDone;
  }

  protected override get isStopped(): boolean {
    return this.#isDone();
  }

  /** Works until the program is stopped. */
  protected abstract main(client: KafkaClient): Promise<void>;

  protected async runOnce(host: ClientProcess): Promise<void> {
    // Nothing is promised across two runs, so each has a name of its own.
    const client = new KafkaClient(`${this.name}#${++this.#runs}`, this.#topic, host, this.random);
    // A relayed request could reach a later log of the same name, which no port can prevent.
    client.isRelayed = isDefaultLog(this.operations.log) && this.random.next() < 0.5;
    const failed = (thrown: unknown) => client.reportUnexpected(`an exception: ${String(thrown)}`);
    client.keepFresh(this.oneOf(300, 1000, 10_000)).catch(failed);
    await this.main(client).catch(failed);
  }
}
