import type { Client, LogRecord } from "../../../src/index.ts";

/** The logs to which the queue and the group write their results. */
export const RESULT_LOGS = { queue: "invoices", group: "totals" } as const;

/** A queue's worker and a group's member, which each write one result for each record. */
export class Processors {
  /** The number of records that each of them has handled. */
  readonly handled = { queue: 0, group: 0 };
  /** The notices that did not stop them. */
  readonly notices: string[] = [];
  readonly #stop = new AbortController();
  readonly #running: Promise<unknown>;
  #failure: { readonly error: unknown } | undefined;

  constructor(client: Client, source: string) {
    const both = Promise.all([this.#work(client, source), this.#loop(client, source)]);
    this.#running = both.catch((error: unknown) => (this.#failure = { error }));
  }

  /** The lower of the two numbers of `handled`. @throws the error that has ended either */
  get progress(): number {
    if (this.#failure !== undefined) throw this.#failure.error;
    return Math.min(this.handled.queue, this.handled.group);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #work(client: Client, source: string): Promise<void> {
    const handler = (job: LogRecord) => {
      this.handled.queue++;
      return [resultOf(job)];
    };
    const queue = client.log(RESULT_LOGS.queue).queue("invoicing", { source });
    return queue.work(handler, {
      concurrency: 32,
      // A job also loses an attempt if a busy machine lets its lease run out.
      maxAttempts: 100,
      onFailure: ({ error }) => void this.notices.push(String(error)),
      onNotice: (notice) => void this.notices.push(notice),
      signal: this.#stop.signal,
    });
  }

  async #loop(client: Client, source: string): Promise<void> {
    const options = { source, autoCommit: false, signal: this.#stop.signal };
    await using group = client.log(RESULT_LOGS.group).group("adding", options);
    for await (const batch of group.batches()) {
      try {
        await group.append(batch.map(resultOf), { commit: batch });
        this.handled.group += batch.length;
      } catch (error) {
        // The loop gets these records again, unless their results were written.
        const { code } = error as { readonly code?: string };
        if (code !== "PRODUCER_FENCED" && code !== "TIMEOUT") throw error;
        this.notices.push(String(error));
      }
    }
  }
}

/** The records of a release before 0.13.0 have no `partition`. */
function resultOf({ offset, partition, value }: LogRecord): { readonly value: string } {
  const place = `${(partition as number | undefined) ?? 0} ${offset}`;
  return { value: `${place} ${Buffer.from(value ?? []).toString()}` };
}
