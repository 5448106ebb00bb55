/**
 * The sending half of the relay: a node passes a client's batches to their leaders
 * (docs/decisions/0028-one-node-serves-kafkajs.md). `relayed-connection.ts` is the other half.
 */
import { LogError, withoutHint } from "../common/errors.ts";
import type { TopicName } from "../common/partition-name.ts";
import type { Scheduler } from "../common/platform.ts";
import type { Channel, ClientStream } from "../wire/call-network.ts";
import type { WireKafkaBytes } from "../wire/messages/log-messages.ts";
import type { KafkaContext, KafkaSession } from "./context.ts";
import { GatheredWrites } from "./gathered-writes.ts";
import { MessageSplitter } from "./message-splitter.ts";
import { decodeResponse, encodeRequest, type ResponseOf } from "./protocol/api.ts";
import { PRODUCE } from "./protocol/data.ts";

export type BatchAnswer = ResponseOf<typeof PRODUCE>["topics"][number]["partitions"][number];

const [, VERSION] = PRODUCE.versions;

/** The client address of a partition's leader, or undefined if this node appends by itself. */
type Route = string | undefined;

/** The route of a batch that is tried again. Every later batch waits for its answer. */
const NEXT_LEADER = Symbol("the next leader");

interface LastBatch {
  route: Route | typeof NEXT_LEADER;
  /** Resolves when this batch and all earlier ones of its partition are answered. */
  readonly answered: Promise<void>;
}

/** The place of a batch among those that its connection has sent to one partition. */
export interface Place {
  /**
   * Waits until the batch cannot overtake one that has gone to a former leader.
   * @throws LogError NOT_LEADER if the client must first repeat an earlier batch
   */
  wait(): Promise<void>;
  /** Keeps the place for one more try. Returns false if a later batch may be on its way. */
  keep(): boolean;
  /** Called when the batch has its answer. */
  leave(): void;
}

const relays = new WeakMap<KafkaSession, Relay>();

/** Relays the batches of one connection, and keeps their order in each partition. */
export class Relay {
  readonly #context: KafkaContext;
  readonly #session: KafkaSession;
  readonly #streams = new Map<string, LeaderStream>();
  readonly #last = new Map<string, LastBatch>();

  static of(context: KafkaContext, session: KafkaSession): Relay {
    return relays.getOrInsertComputed(session, () => new Relay(context, session));
  }

  private constructor(context: KafkaContext, session: KafkaSession) {
    this.#context = context;
    this.#session = session;
  }

  /** Puts a batch behind the earlier ones of its partition. */
  placeOf(partition: string, route: Route): Place {
    const last = this.#last.get(partition);
    const answer = Promise.withResolvers<void>();
    const own: LastBatch = { route, answered: answer.promise.then(() => last?.answered) };
    this.#last.set(partition, own);

    return {
      wait: async () => {
        if (last?.route !== own.route) await last?.answered;
        if (this.#session.refusedPartitions.has(partition)) {
          throw new LogError("NOT_LEADER", `an earlier batch for ${partition} was refused`);
        }
      },
      keep: () => {
        if (own.route === NEXT_LEADER || this.#last.get(partition) !== own) return false;
        own.route = NEXT_LEADER;
        return true;
      },
      leave: answer.resolve,
    };
  }

  /** Resolves with the leader's answer. @throws LogError with an unknown outcome */
  async send(
    leader: string,
    topic: TopicName,
    partition: { readonly index: number; readonly records: Uint8Array | null },
  ): Promise<BatchAnswer> {
    // The leader must answer even if the client wants no answer.
    const topics = [{ name: topic, partitions: [partition] }];
    const request = encodeRequest(PRODUCE, VERSION, 0, { transactionalId: null, acks: -1, topics });

    try {
      const stream = this.#streams.getOrInsertComputed(leader, () => this.#open(leader));
      const { response } = decodeResponse(PRODUCE, VERSION, await stream.exchange(request));
      const answer = response.topics[0]?.partitions[0];
      if (answer === undefined) throw new LogError("UNAVAILABLE", "its answer is empty");
      return answer;
    } catch (thrown) {
      const message = `the leader at ${leader}: ${withoutHint(LogError.from(thrown))}`;
      throw new LogError("UNAVAILABLE", message, { outcome: "unknown" });
    }
  }

  #open(leader: string): LeaderStream {
    const { node, scheduler, service } = this.#context;
    const { clusterId } = node.defaultLog.status();
    const credentials = this.#session.credentials(leader);
    const channel = service.context.network.channel(leader, clusterId, undefined, credentials);
    return new LeaderStream(channel, scheduler, () => this.#streams.delete(leader));
  }
}

/**
 * One call of `RelayKafka`. It ends with its last answer, so idle clients hold no streams. The
 * network's keepalive ends it if the leader hangs.
 */
class LeaderStream {
  readonly #call: ClientStream<WireKafkaBytes>;
  readonly #onEnd: () => void;
  readonly #output: GatheredWrites;
  readonly #input = new MessageSplitter();
  readonly #waiting: PromiseWithResolvers<Buffer>[] = [];

  constructor(channel: Channel, scheduler: Scheduler, onEnd: () => void) {
    this.#onEnd = onEnd;
    const listener = {
      message: ({ content }: WireKafkaBytes) => this.#receive(content),
      end: (error: LogError | undefined) => this.#fail(error),
    };
    this.#call = channel.duplex("RelayKafka", listener, true);
    this.#output = new GatheredWrites(scheduler, (content) => {
      if (this.#waiting.length > 0) this.#call.write({ content });
    });
  }

  /** The limits of the client's connection bound what waits here. */
  exchange(request: Buffer): Promise<Buffer> {
    const answer = Promise.withResolvers<Buffer>();
    this.#waiting.push(answer);
    this.#output.push(request);
    return answer.promise;
  }

  #receive(bytes: Uint8Array): void {
    if (this.#waiting.length === 0) return;
    this.#input.push(bytes);
    while (this.#input.hasMessage && this.#waiting.length > 0) {
      this.#waiting.shift()?.resolve(this.#input.take());
    }

    if (this.#waiting.length > 0) return;
    this.#onEnd();
    this.#call.end();
  }

  #fail(error: LogError | undefined): void {
    if (this.#waiting.length === 0) return;
    this.#onEnd();
    const reason = error ?? new LogError("UNAVAILABLE", "it has refused an earlier batch");
    for (const { reject } of this.#waiting.splice(0)) reject(reason);
  }
}
