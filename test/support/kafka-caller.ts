import { MessageSplitter } from "../../src/kafka/message-splitter.ts";
import {
  type Api,
  decodeResponse,
  encodeRequest,
  type RequestOf,
  type ResponseOf,
} from "../../src/kafka/protocol/api.ts";

/** A client of the Kafka port that sends what a test tells it to, over any transport. */
export class KafkaCaller {
  isClosed = false;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #input = new MessageSplitter();
  readonly #waiting: PromiseWithResolvers<Buffer>[] = [];
  #calls = 0;

  constructor(send: (bytes: Uint8Array) => void) {
    this.#send = send;
  }

  /** Rejects if the connection closes first. By default, it uses the newest version. */
  async call<A extends Api>(api: A, request: RequestOf<A>, version: number = api.versions[1]) {
    const id = this.#calls++;
    const message = await this.exchange(encodeRequest(api, version, id, request));
    const { correlationId, response } = decodeResponse(api, version, message);
    if (correlationId !== id) throw new Error(`call ${id} got the answer to ${correlationId}`);
    return response as ResponseOf<A>;
  }

  /** Sends a request that wants no answer. */
  sendOnly<A extends Api>(api: A, request: RequestOf<A>): void {
    this.#send(encodeRequest(api, api.versions[1], this.#calls++, request));
  }

  /** Sends any bytes, and resolves with the next message. */
  exchange(bytes: Uint8Array): Promise<Buffer> {
    const answer = Promise.withResolvers<Buffer>();
    this.#waiting.push(answer);
    if (this.isClosed) this.closed();
    else this.#send(bytes);
    return answer.promise;
  }

  received(bytes: Uint8Array): void {
    this.#input.push(bytes);
    while (this.#input.hasMessage) {
      const message = this.#input.take();
      this.#waiting.shift()?.resolve(message);
    }
  }

  closed(): void {
    this.isClosed = true;
    for (const { reject } of this.#waiting.splice(0)) reject(new Error("the connection is closed"));
  }
}
