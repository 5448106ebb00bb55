import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { createConnection } from "node:net";
import type { Client } from "balsa";
import type { NodeLayout } from "#dist/chaos/process-config.js";
import { MessageSplitter } from "#dist/kafka/message-splitter.js";
import { decodeResponse, encodeRequest } from "#dist/kafka/protocol/api.js";
import { FETCH } from "#dist/kafka/protocol/data.js";

/** The name of a log that has one record, and gets no more. */
export const QUIET_LOG = "quiet";

/** What one member of a {@link Crowd} needs to connect and to do its work. */
export interface Member {
  readonly client: Client;
  readonly node: NodeLayout;
  /** The member's own name. The default log has one record with this key, at `offset`. */
  readonly name: string;
  readonly offset: number;
  /** Aborts when the measurement is over. */
  readonly signal: AbortSignal;
  /** The member must call this function when it has received or written its first record. */
  readonly ready: () => void;
}

/** Many idle users of one kind, such as tails or consumers, whose cost to a node is measured. */
export interface Crowd {
  readonly what: string;
  /** The number of members: a thousand, or as many as a node allows. */
  readonly size: number;
  /** Runs one member. The promise may stay pending until the measurement is over. */
  run(member: Member): Promise<unknown>;
}

export const CROWDS: readonly Crowd[] = [
  ...[1000, 5000].map(
    (size): Crowd => ({
      what: "tails of a key",
      size,
      run: ({ client, name, offset, ready, signal }) =>
        follow(client.tail({ key: name, from: { offset }, signal }), ready),
    }),
  ),
  {
    what: "watches of a prefix",
    size: 1000,
    run: ({ client, name, offset, ready, signal }) =>
      follow(client.view().watch({ prefix: name, from: offset, signal }), ready),
  },
  {
    what: "groups of a key",
    size: 1000,
    run: ({ client, name, offset, ready, signal }) =>
      follow(client.group(name, { key: name, from: { offset }, signal }), ready),
  },
  {
    what: "groups of another log",
    size: 1000,
    run: ({ client, name, ready, signal }) =>
      follow(client.group(name, { source: QUIET_LOG, signal }), ready),
  },
  {
    what: "idle queues",
    size: 256,
    run: ({ client, name, ready, signal }) =>
      client.queue(name, { source: QUIET_LOG }).work(ready, { signal }),
  },
  {
    what: "named producers",
    size: 1000,
    run: ({ client, name, ready }) => client.producer({ name }).append({ value: name }).then(ready),
  },
  { what: "event streams of a key", size: 32, run: followEvents },
  { what: "Kafka fetches of another log", size: 1000, run: keepFetching },
];

async function follow(records: AsyncIterable<unknown>, ready: () => void): Promise<void> {
  for await (const _ of records) ready();
}

async function followEvents({ name, node, offset, ready, signal }: Member): Promise<void> {
  const url = `http://${node.http}/logs/default/records?key=${name}&from=${offset}`;
  const request = get(url, { headers: { accept: "text/event-stream" }, signal });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  // The abort at the end of the measurement raises an error on the request, which is expected.
  request.on("error", () => undefined);
  if (response.statusCode !== 200) throw new Error(`${url} answers ${response.statusCode}`);
  await follow(response, ready);
}

/** Fetches on a connection of its own, as a consumer does that waits for records. */
async function keepFetching({ node, ready, signal }: Member): Promise<void> {
  const { hostname, port } = new URL(`tcp://${node.kafka}`);
  const socket = createConnection({ host: hostname, port: Number(port) });
  signal.addEventListener("abort", () => socket.destroy());
  const [version] = FETCH.versions;
  const fetchFrom = (offset: number): void => {
    const topics = [{ name: QUIET_LOG, partitions: [{ index: 0, offset, maxBytes: 1 << 20 }] }];
    const request = { maxWaitMs: 5000, minBytes: 1, maxBytes: 1 << 20, topics };
    socket.write(encodeRequest(FETCH, version, 0, request));
  };
  const input = new MessageSplitter();
  fetchFrom(0);
  for await (const bytes of socket) {
    input.push(bytes as Buffer);
    if (!input.hasMessage) continue;
    const { topics } = decodeResponse(FETCH, version, input.take()).response;
    const { error } = topics[0]?.partitions[0] ?? {};
    if (error !== "NONE") throw new Error(`a fetch failed with ${error}`);
    ready();
    fetchFrom(1);
  }
}
