// A shop that uses the first release, and the mocks of its tests.
import {
  type Admin,
  type AppendAck,
  type AppendInput,
  type Client,
  type ClientOptions,
  type Codec,
  codecs,
  connect,
  type ErrorCode,
  type From,
  LogError,
  type LogRecord,
  type LogSettings,
  type MemberRole,
  type Producer,
  type Tail,
  type TailOptions,
} from "balsa";

export interface Order {
  readonly total: number;
}

/** This stands for a method that the program's tests never call. */
export declare function unused(): never;

export const codec: Codec<Order> = {
  encode: ({ total }) => Uint8Array.of(total),
  decode: (bytes) => ({ total: bytes[0] ?? 0 }),
};

export async function sell(client: Client, from: From, signal?: AbortSignal): Promise<number> {
  const orders: Producer<Order> = client.on("leader", ({ id }) => id.length).producer({ codec });
  const input: AppendInput<Order> = { key: "tea", value: { total: 1 }, headers: { by: "ann" } };
  const { offset } = await orders.append(input, { signal, timeoutMs: 1000 });

  const options: TailOptions<Order> = { from, to: offset + 1, codec: codecs.json<Order>() };
  let sum = 0;
  for await (const { value } of client.tail(options)) sum += value?.total ?? 0;
  return sum;
}

export async function main(options: ClientOptions): Promise<ErrorCode | undefined> {
  await using client: Client = await connect({ ...options, retry: { maxElapsedMs: 1000 } });
  try {
    await client.admin.changeSettings({ retentionMs: null, cleanupPolicy: "compact" });
    await sell(client, { last: 10 });
    return undefined;
  } catch (error) {
    return error instanceof LogError && !error.retryable ? error.code : undefined;
  }
}

export async function inject(fake: Client, isTest: boolean): Promise<Client> {
  // Refused since 965dfad4, where `connect` returns a `BalsaClient`.
  const _connect: typeof connect = async () => fake;

  let client = await connect("127.0.0.1:7101");
  // Refused since 965dfad4, where the variable is a `BalsaClient`.
  if (isTest) client = fake;
  return client;
}

export const ack: AppendAck = { offset: 0, term: 1, index: 1, duplicate: false };

export const recordOf = <V>(value: V): LogRecord<V> => ({
  offset: 0,
  term: 1,
  index: 1,
  timestamp: 0,
  key: null,
  value,
  headers: new Map(),
  producer: undefined,
});

export const closing = { close: async () => {}, [Symbol.asyncDispose]: async () => {} };

export const producer = {
  ...closing,
  append: async () => ack,
  appendBatch: async (inputs: readonly unknown[]) => inputs.map(() => ack),
  bufferedBytes: 0,
  drain: async () => {},
  flush: async () => {},
};
producer satisfies Pick<Producer<Order>, keyof typeof producer>;
// Refused since 58ebfe4e, which added `lastSequence`.
producer satisfies Producer<Order>;
// Refused since daa994e0, where a string can stand for a record.
(async ({ value }) => ({ ...ack, duplicate: !value })) satisfies Producer<string>["append"];

export const tail = {
  ...closing,
  async *[Symbol.asyncIterator]() {
    yield recordOf({ total: 1 });
  },
  batches: unused,
  position: 0,
  lag: 0,
};
tail satisfies Pick<Tail<Order>, keyof typeof tail>;
// Refused since 58ebfe4e, which added `skipped`.
tail satisfies Tail<Order>;

export const settings = {
  segmentBytes: 1024,
  segmentMs: null,
  retentionMs: null,
  retentionBytes: null,
  cleanupPolicy: "delete",
  compactionStrategy: "key",
  minCleanableDirtyRatio: 0.5,
  minCompactionLagMs: 0,
  deleteRetentionMs: 0,
  snapshotMaxRecordBytes: 0,
  snapshotMaxIntervalMs: 0,
} as const satisfies Partial<LogSettings>;
// Refused since 58ebfe4e, which added the settings of the remote storage.
settings satisfies LogSettings;

export const admin = {
  status: async () => ({ clusterId: "shop", leader: "n1", term: 1, members: [] }),
  settings: unused,
  changeSettings: unused,
  trim: async (beforeOffset: number) => ({ logStartOffset: beforeOffset }),
  triggerSnapshot: unused,
  roll: async () => ({ firstIndex: 1 }),
  segments: async () => ({ nodeId: "n1", logStartOffset: 0, highWatermark: 0, segments: [] }),
  snapshots: unused,
} satisfies Partial<Admin>;
// Refused since 58ebfe4e, which added the calls about members and names.
admin satisfies Admin;
// Refused since 1a9a60fe, which added `cleanup` to the result.
(async () => ({ index: 1, offset: 0 })) satisfies Admin["triggerSnapshot"];

export declare const realAdmin: Admin;
export const log = {
  producer: unused,
  tail: unused,
  offsets: async () => ({ logStartOffset: 0, highWatermark: 1 }),
  admin: realAdmin,
  on: unused,
} satisfies Partial<Client>;
// Refused since 58ebfe4e, which added `view` and `group`.
({ ...log, ...closing }) satisfies Client;

export function inspect(input: AppendInput<string>, options: TailOptions<Order>): void {
  // Refused since daa994e0, where the headers may be a map.
  input.headers?.["by"] satisfies string | undefined;
  // Refused since 1a9a60fe, which added `lastOfKey`.
  options.from satisfies From | undefined;
}

export const statuses = {
  ABORTED: 499,
  BACKPRESSURE: 429,
  CLOSED: 503,
  CORRUPT: 500,
  EXPECTATION_FAILED: 409,
  INVALID_ARGUMENT: 400,
  NOT_LEADER: 503,
  NO_QUORUM: 503,
  OFFSET_BEYOND_END: 416,
  OFFSET_TRIMMED: 410,
  PRODUCER_FENCED: 409,
  RECORD_TOO_LARGE: 413,
  SEQUENCE_CONFLICT: 409,
  STORAGE_FULL: 507,
  TIMEOUT: 504,
  UNAVAILABLE: 503,
};
// Refused since 58ebfe4e, which added `PERMISSION_DENIED`.
statuses satisfies Record<ErrorCode, number>;

const roles = { leader: 1, follower: 2, preCandidate: 3, candidate: 4, nonVoter: 5, waiting: 6 };
// Refused since 58ebfe4e, which added `learner`.
({ ...roles, down: 7 }) satisfies Record<MemberRole, number>;
