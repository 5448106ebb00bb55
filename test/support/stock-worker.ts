import {
  Client,
  type ClientDuplexStream,
  credentials,
  type ServiceDefinition,
  type ServiceError,
} from "@grpc/grpc-js";
import type { LogError } from "../../src/common/errors.ts";
import type { Job, JobId, WorkResponse } from "../../src/wire/messages/log-messages.ts";
import { loadProto } from "../../src/service/proto-files.ts";
import { LOG_PROTO } from "../../src/wire/protos.ts";
import { fromStatus } from "../../src/wire/status.ts";
import { until } from "./until.ts";

const LOG = loadProto(LOG_PROTO)["balsa.log.v1.Log"] as ServiceDefinition;
const WORK = LOG["Work"] as ServiceDefinition[string];

/** A `Work` stream as a stock gRPC client opens it. It sends only what a test tells it to. */
export class StockWorker implements Disposable {
  readonly call: ClientDuplexStream<object, WorkResponse>;
  readonly closed: JobId[] = [];
  readonly taken: JobId[] = [];
  /** Resolves with the error, or with undefined after a clean end. */
  readonly ended: Promise<LogError | undefined>;
  joined: WorkResponse["joined"] = null;
  readonly #client: Client;
  readonly #jobs: Job[] = [];
  #end: { readonly error: LogError | undefined } | undefined;

  constructor(address: string) {
    const { path, requestSerialize, responseDeserialize } = WORK;
    const options = { "grpc.use_local_subchannel_pool": 1 };
    this.#client = new Client(address, credentials.createInsecure(), options);
    const serialize = (sent: object) => (Buffer.isBuffer(sent) ? sent : requestSerialize(sent));
    this.call = this.#client.makeBidiStreamRequest(path, serialize, responseDeserialize);

    this.call.on("data", ({ closed, jobs, joined, taken }: WorkResponse) => {
      this.joined ??= joined;
      this.closed.push(...closed);
      this.taken.push(...taken);
      this.#jobs.push(...jobs);
    });

    this.ended = new Promise<LogError | undefined>((resolve) => {
      this.call.on("error", (failed: ServiceError) => resolve(fromStatus(failed, true)));
      this.call.on("end", () => resolve(undefined));
    }).then((error) => (this.#end = { error }).error);
  }

  /** Sends messages. A Buffer is sent as it is. */
  send(...messages: readonly object[]): this {
    for (const message of messages) this.call.write(message);
    return this;
  }

  async nextJob(): Promise<Job & { readonly id: JobId }> {
    await this.until(() => this.#jobs.length > 0);
    return this.#jobs.shift() as Job & { readonly id: JobId };
  }

  /** @throws the error of the stream, if it ends first */
  async until(condition: () => boolean): Promise<void> {
    await until(() => condition() || this.#end !== undefined);
    if (!condition()) throw this.#end?.error ?? new Error("the stream has ended");
  }

  [Symbol.dispose](): void {
    this.call.cancel();
    this.#client.close();
  }
}
