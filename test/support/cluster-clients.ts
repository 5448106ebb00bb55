import { setTimeout as sleep } from "node:timers/promises";
import * as present from "../../src/index.ts";
import type { Client, ClientOptions, Producer } from "../../src/index.ts";
import type { AppendSeen } from "./cluster-history.ts";
import type { Library } from "./previous-release.ts";
import { LONG_RETRY } from "./until.ts";

interface Load extends Pick<ClientOptions, "tls" | "token"> {
  /** The number of pending appends per client. By default a killed leader has some of them. */
  readonly inFlight?: number | undefined;
  /**
   * The longest pause between an answer and the next append; the default is 0. Without a pause, a
   * fast machine writes more than a test can compare.
   */
  readonly pauseMs?: number | undefined;
  /** If true, every second client has a named producer. */
  readonly named?: boolean | undefined;
  /** The client library of another release, to use instead of the current one. */
  readonly library?: Library | undefined;
  /** The named log that gets the records, instead of the default log. */
  readonly log?: string | undefined;
}

const PADDING = "x".repeat(200);

/** Several clients that append unique values until they are stopped, and record every answer. */
export class AppendingClients {
  readonly appends: AppendSeen[] = [];
  readonly #clients: readonly Client[];
  readonly #work: Promise<unknown>;
  readonly #library: Library;
  #paused: Promise<void> | undefined;
  #stopped = false;
  #next = 0;
  acknowledged = 0;
  /** A test may change the pause while the clients run. */
  pauseMs: number;

  private constructor(clients: readonly Client[], load: Load) {
    const { inFlight = 8, named = false, pauseMs = 0, library = present } = load;
    this.#clients = clients;
    this.pauseMs = pauseMs;
    this.#library = library;

    const runs = clients.map((client, at) => {
      const name = `${library === present ? "client" : "other"}${at}`;
      const isNamed = named && at % 2 === 1;
      const options = { codec: library.codecs.text, ...(isNamed && { name }) };
      const log = load.log === undefined ? client : client.log(load.log);
      return this.#run(log.producer<string>(options), name, inFlight);
    });
    this.#work = Promise.all(runs);
  }

  static async start(
    count: number,
    endpoints: readonly string[],
    { inFlight, named, pauseMs, log, library = present, ...identity }: Load = {},
  ): Promise<AppendingClients> {
    const connecting = Array.from({ length: count }, () =>
      library.connect({ endpoints, ...identity }, { timeoutMs: LONG_RETRY.maxElapsedMs }),
    );
    const load = { inFlight, named, pauseMs, log, library };
    return new AppendingClients(await Promise.all(connecting), load);
  }

  /** Stops appending. Resolves when all pending appends are answered. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#work;
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  async #run(producer: Producer<string>, name: string, inFlight: number): Promise<void> {
    await Promise.all(Array.from({ length: inFlight }, () => this.#keepAppending(producer, name)));
    await producer.close();
  }

  async #keepAppending(producer: Producer<string>, name: string): Promise<void> {
    while (!this.#stopped) {
      const append = await appendOnce(
        this.#library,
        producer,
        `${name}-${this.#next++}-${PADDING}`,
      );
      this.appends.push(append);
      if (append.outcome === "acknowledged") this.acknowledged++;
      if (this.pauseMs > 0) await this.#pause();
    }
  }

  /** All appenders share one pause, because many small batches would keep the nodes busy. */
  #pause(): Promise<void> {
    return (this.#paused ??= sleep(this.pauseMs).then(() => (this.#paused = undefined)));
  }
}

async function appendOnce(
  { LogError }: Library,
  producer: Producer<string>,
  value: string,
): Promise<AppendSeen> {
  const startedMs = performance.now();
  const seen = (outcome: AppendSeen["outcome"], offset?: number): AppendSeen => {
    return { value, startedMs, endedMs: performance.now(), outcome, offset };
  };

  try {
    const { offset } = await producer.append({ value }, { timeoutMs: 30_000 });
    return seen("acknowledged", offset);
  } catch (error) {
    return seen(LogError.from(error).outcome);
  }
}
