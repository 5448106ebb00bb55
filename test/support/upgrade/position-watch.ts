import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../../src/index.ts";

const EVERY_MS = 3000;

/** Keeps asking for the positions of the groups in some logs, and notes each step back. */
export class PositionWatch {
  readonly stepsBack: string[] = [];
  /** The highest value of each position. */
  readonly highest = new Map<string, number>();
  readonly errors: string[] = [];
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(client: Client, logs: readonly string[]) {
    this.#running = this.#run(client, logs);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(client: Client, logs: readonly string[]): Promise<void> {
    while (!this.#isStopped) {
      for (const log of logs) {
        await this.#look(client, log).catch((error: unknown) => this.errors.push(String(error)));
      }
      await sleep(EVERY_MS);
    }
  }

  async #look(client: Client, log: string): Promise<void> {
    const { groups, kafkaGroups } = await client.log(log).admin.names();
    const positions = [...groups, ...kafkaGroups].flatMap((group) => group.partitions ?? group);
    for (const { id, nextOffset } of positions.filter(({ notStarted }) => notStarted !== true)) {
      const key = `the position ${id} in ${log}`;
      const before = this.highest.get(key) ?? 0;
      if (nextOffset < before) this.stepsBack.push(`${key} went from ${before} to ${nextOffset}`);
      else this.highest.set(key, nextOffset);
    }
  }
}
