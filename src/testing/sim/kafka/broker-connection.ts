import { type Cancel, type Random, randomInteger } from "../../../common/platform.ts";
import { MessageSplitter } from "../../../kafka/message-splitter.ts";
import { type Api, decodeResponse, encodeRequest } from "../../../kafka/protocol/api.ts";
import { PRODUCE } from "../../../kafka/protocol/data.ts";
import type { ClientProcess } from "../calls/client-process.ts";
import type { SimHost } from "../cluster/host.ts";
import type { KafkaTopic } from "./topic.ts";
import { SimKafkaSocket } from "./socket.ts";

/** Earlier versions of Produce are announced, and refused. */
const FIRST_PRODUCE_VERSION = 3;

interface OpenRequest {
  readonly cancelTimeout: Cancel;
  /** Takes the answer, or undefined if the connection has closed. */
  readonly settle: (answer: Uint8Array | undefined) => void;
}

/** A Kafka client's connection to one broker, which must answer the requests in their order. */
export class BrokerConnection {
  isOpen = true;
  readonly #host: ClientProcess;
  readonly #random: Random;
  readonly #reportUnexpected: (error: string) => void;
  readonly #socket: SimKafkaSocket | undefined;
  readonly #input = new MessageSplitter();
  readonly #open: OpenRequest[] = [];
  #requests = 0;

  constructor(
    topic: KafkaTopic,
    host: ClientProcess,
    random: Random,
    broker: SimHost,
    reportUnexpected: (error: string) => void,
  ) {
    this.#host = host;
    this.#random = random;
    this.#reportUnexpected = reportUnexpected;

    const { calls, time } = topic.operations.simulation;
    const { link, process } = host;
    const route = {
      delayMs: () => calls.delayMs(),
      bytesPerMs: () => link.bytesPerMs,
      isCut: () => link.isCut(broker.nodeId),
    };
    const owner = {
      process,
      mayDeliver: () => !topic.isAmbiguousAt(broker),
      received: (bytes: Uint8Array) => this.#received(bytes),
      closed: () => this.#closed(),
    };

    const port = topic.ports.forHost(broker);
    this.#socket = port && new SimKafkaSocket(time, route, random, owner, port);
    if (port === undefined) process.scheduler.after(route.delayMs(), () => this.#closed());
  }

  get inFlight(): number {
    return this.#open.length;
  }

  /**
   * Sends a request, by default in a random version. Resolves with undefined if the connection
   * closes first. As with the stock clients, a timeout closes it.
   */
  call<Request, Response>(
    api: Api<Request, Response>,
    request: NoInfer<Request>,
    timeoutMs: number,
    version: number = this.#anyVersion(api),
  ): Promise<Response | undefined> {
    const number = ++this.#requests;
    this.#socket?.write(encodeRequest(api, version, number, request));

    return new Promise((resolve) => {
      this.#open.push({
        cancelTimeout: this.#host.process.scheduler.after(timeoutMs, () => this.close()),
        settle: (answer) => {
          if (answer === undefined) return resolve(undefined);
          const { correlationId, response } = decodeResponse(api, version, answer);
          if (correlationId !== number) {
            this.#reportUnexpected(`answer ${correlationId} to ${number}`);
          }
          resolve(response);
        },
      });
    });
  }

  close(): void {
    this.#socket?.close();
  }

  #anyVersion({ key, versions: [min, max] }: Api): number {
    return randomInteger(this.#random, key === PRODUCE.key ? FIRST_PRODUCE_VERSION : min, max);
  }

  #received(bytes: Uint8Array): void {
    this.#input.push(bytes);
    while (this.#input.hasMessage) {
      const [request, answer] = [this.#open.shift(), this.#input.take()];
      if (request === undefined) return this.#reportUnexpected("an answer without a request");
      request.cancelTimeout();
      request.settle(answer);
    }
  }

  #closed(): void {
    this.isOpen = false;
    for (const { cancelTimeout, settle } of this.#open.splice(0)) {
      cancelTimeout();
      settle(undefined);
    }
  }
}
