import type { Client, Log } from "balsa";
import { type JobLog, WORKERS } from "./job-log.ts";

const QUIET_RETRIES = { retryDelayMs: 0, onFailure: (): void => {} };

/** Uses `log` with the default options. Each worker gets its client from `connect`. */
export function balsaJobLog(connect: () => Promise<Client>, log: Log, value: Uint8Array): JobLog {
  const producer = log.producer();
  return {
    append: (keys) => producer.appendBatch(keys.map((key) => ({ key, value }))),
    work: async (handler, { places }) => {
      const connecting = Array.from({ length: WORKERS }, connect);
      const clients = await Promise.all(connecting);
      const stop = new AbortController();
      const working = clients.map(async (client) => {
        const queue = client.log(log.name).queue("bench");
        const options = { concurrency: places, signal: stop.signal, ...QUIET_RETRIES };
        await queue.work(({ offset }) => handler(offset), options);
        await client.close();
      });
      return async () => {
        stop.abort();
        await Promise.all(working);
      };
    },
    history: async (key) => {
      const offsets: number[] = [];
      for await (const { offset } of log.tail({ key, to: "end" })) offsets.push(offset);
      return offsets;
    },
  };
}
