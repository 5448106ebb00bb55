import { setMaxListeners } from "node:events";
import { isRefused } from "../common/address.ts";
import { LogError, NO_TLS } from "../common/errors.ts";
import { randomInteger } from "../common/ports.ts";
import { type Admin, createAdmin } from "./admin.ts";
import type { ProducerOptions } from "./append-buffer.ts";
import { ClusterBinding } from "./binding.ts";
import {
  Backoff,
  callCluster,
  type CallOptions,
  checkCallOptions,
  type ClientContext,
  type ClientPorts,
  type RetryOptions,
  retryPolicy,
  sawEnd,
} from "./calls.ts";
import { Endpoints, type LeaderInfo } from "./endpoints.ts";
import { type GroupConsumer, type GroupOptions, LogGroup } from "./group.ts";
import { LogProducer, type Producer } from "./producer.ts";
import { Scope, sleep } from "./scope.ts";
import { type Tail, TailIterator } from "./tail.ts";
import type { TailOptions } from "./read-options.ts";
import { KeyValueView, type View, type ViewOptions } from "./view.ts";

/** How a client behaves, whatever carries its calls. */
export interface ClientSettings {
  /**
   * The cluster that the client may talk to: a program that stores offsets stores `clusterId` with
   * them. Default: the one that answers first.
   */
  readonly clusterId?: string | undefined;
  /** False: every call is tried once, and appends on a stream that breaks fail. */
  readonly retry?: RetryOptions | false | undefined;
}

export interface LogOffsets {
  /** First offset that may be read. */
  readonly logStartOffset: number;
  /** Offset after the last committed record. */
  readonly highWatermark: number;
}

/** A connection to a cluster. */
export interface Client extends AsyncDisposable {
  /**
   * All calls go to this cluster and to no other. A restored or rescued cluster has a new id.
   * Undefined until the nodes have formed a cluster.
   */
  readonly clusterId: string | undefined;
  producer<V = string | Uint8Array>(options?: ProducerOptions<V>): Producer<V>;
  tail<V = Uint8Array>(options?: TailOptions<V>): Tail<V>;
  /** The log as a map, where it is compacted by key. */
  view<V = Uint8Array>(options?: ViewOptions<V>): View<V>;
  /** Reads for a group, whose position is in the log. */
  group<V = Uint8Array>(name: string, options?: GroupOptions<V>): GroupConsumer<V>;
  /** Where the log begins and ends, as a majority confirms it. */
  offsets(options?: CallOptions): Promise<LogOffsets>;
  readonly admin: Admin;
  /** Calls `listener` whenever a producer finds another leader or a newer term. */
  on(event: "leader", listener: (leader: LeaderInfo) => void): Client;
  /** Flushes and closes all producers, leaves all groups, ends all tails and connections. */
  close(): Promise<void>;
}

/** `connect` on the given ports. The client closes their network. */
export async function openClient(
  { network, ...ports }: ClientPorts,
  endpoints: readonly string[],
  { clusterId, retry }: ClientSettings,
  call: CallOptions = {},
): Promise<Client> {
  const policy = retryPolicy(retry);
  const { random, scheduler } = ports;
  const view = new Endpoints(endpoints, randomInteger(random, 0, endpoints.length - 1));
  const closing = new AbortController();
  // Every call under way adds a listener: many are no leak.
  setMaxListeners(0, closing.signal);
  const end = (error: LogError): void => {
    closing.abort(error);
    network.close();
  };
  const binding = new ClusterBinding({ network, scheduler, view, clusterId, end });
  const context = { ...ports, view, binding, policy, seenEnd: 0, closing: closing.signal };
  try {
    await firstContact(context, call);
  } catch (thrown) {
    network.close();
    throw thrown;
  }
  void followMembers(context);
  return new LogClient(context, end);
}

class LogClient implements Client {
  readonly admin: Admin;
  readonly #context: ClientContext;
  readonly #end: (error: LogError) => void;
  /** Producers and groups. */
  readonly #open = new Set<{ close(): Promise<void> }>();
  #closed: Promise<void> | undefined;

  constructor(context: ClientContext, end: (error: LogError) => void) {
    this.#context = context;
    this.#end = end;
    this.admin = createAdmin(context);
  }

  get clusterId(): string | undefined {
    return this.#context.binding.clusterId;
  }

  producer<V = string | Uint8Array>(options: ProducerOptions<V> = {}): Producer<V> {
    this.#checkOpen();
    const producer = new LogProducer<V>(this.#context, options, () => {
      this.#open.delete(producer);
    });
    this.#open.add(producer);
    return producer;
  }

  group<V = Uint8Array>(name: string, options: GroupOptions<V> = {}): GroupConsumer<V> {
    this.#checkOpen();
    const group = new LogGroup<V>(this.#context, name, options, () => this.#open.delete(group));
    this.#open.add(group);
    return group;
  }

  tail<V = Uint8Array>(options: TailOptions<V> = {}): Tail<V> {
    this.#checkOpen();
    return new TailIterator<V>(this.#context, options);
  }

  view<V = Uint8Array>(options: ViewOptions<V> = {}): View<V> {
    this.#checkOpen();
    return new KeyValueView<V>(this.#context, options, (codec) => this.producer({ codec }));
  }

  async offsets(options: CallOptions = {}): Promise<LogOffsets> {
    this.#checkOpen();
    const request = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
    const answer = await callCluster(this.#context, "read", "Offsets", request, options);
    sawEnd(this.#context, answer.highWatermark);
    return { logStartOffset: answer.logStartOffset, highWatermark: answer.highWatermark };
  }

  on(_event: "leader", listener: (leader: LeaderInfo) => void): this {
    this.#context.view.onLeader(listener);
    return this;
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#open].map((one) => one.close()));
    this.#end(new LogError("CLOSED", "the client is closed"));
  }

  #checkOpen(): void {
    if (this.#closed !== undefined) throw new LogError("CLOSED", "the client is closed");
  }
}

/** How long the first answer may take. */
const CONNECT_TIMEOUT_MS = 5000;

/** An endpoint that fails later than this was silent: its node may be paused. */
const SILENT_MS = 2000;

/**
 * Asks every endpoint and waits for the first answer. Only a silent one is asked again.
 * @throws LogError UNAVAILABLE
 */
async function firstContact(context: ClientContext, options: CallOptions): Promise<void> {
  checkCallOptions(options);
  const { view, binding, clock, policy, scheduler } = context;
  const startedMs = clock.nowMs();
  using scope = new Scope()
    .follow(options.signal)
    .limit(scheduler, options.timeoutMs ?? CONNECT_TIMEOUT_MS);
  const ask = async (address: string): Promise<void> => {
    const backoff = new Backoff(policy, context.random);
    for (;;) {
      try {
        return await binding.check(address, scope.signal);
      } catch (thrown) {
        const error = binding.failed(address, thrown);
        const isSilent = error.code === "UNAVAILABLE" && clock.nowMs() - startedMs >= SILENT_MS;
        if (!isSilent || isRefused(error.message)) throw error;
        await sleep(scheduler, backoff.next(), scope.signal).catch(() => Promise.reject(error));
      }
    }
  };
  try {
    await Promise.any(view.addresses.map(ask));
  } catch (thrown) {
    const errors = (thrown as AggregateError).errors.map((each) => LogError.from(each));
    const ended = scope.error;
    if (ended?.code === "ABORTED") throw ended;
    throw noAnswer(view.addresses, errors);
  }
}

/** How often a client asks who the members are, and how long each may take to answer. */
const MEMBERS_EVERY_MS = 10_000;
const MEMBERS_TIMEOUT_MS = 1000;
/** A node that only says that it listens everywhere. */
const ANY_ADDRESS = /^(0\.0\.0\.0|\[::\]):/;
/** Many clients make one call, and close. */
const FIRST_MEMBERS_MS = 500;

/**
 * Keeps the members' addresses up to date until the client closes: one day all those that it was
 * given may have been replaced. The nodes are asked in turn, because one that was removed or cut
 * off repeats its old list for ever.
 */
async function followMembers(context: ClientContext): Promise<void> {
  const { closing, view } = context;
  let delayMs = FIRST_MEMBERS_MS;
  let asked: string | undefined;
  while (await isOpenAfter(delayMs, context)) {
    delayMs = MEMBERS_EVERY_MS;
    const { addresses } = view;
    const first =
      asked === undefined ? addresses.indexOf(view.anyMember()) : addresses.indexOf(asked) + 1;
    for (asked of [...addresses.slice(first), ...addresses.slice(0, first)]) {
      // An older node does not know the call; one that is down may be replaced by now.
      const members = await membersBy(context, asked).catch(() => undefined);
      if (closing.aborted) return;
      if (members === undefined) continue;
      view.learned(members);
      break;
    }
  }
}

/** Any node may add addresses. Only a leader knows that one is not needed any more. */
async function membersBy(context: ClientContext, address: string): Promise<readonly string[]> {
  const { binding, closing, scheduler, view } = context;
  using scope = new Scope()
    .follow(closing)
    .limit(scheduler, MEMBERS_TIMEOUT_MS, binding.congestion(address));
  const channel = await binding.channel(address, scope.signal);
  const { members } = await channel.unary("Members", {}, scope.signal);
  const named = members
    .map(({ clientAddress }) => clientAddress)
    .filter((one) => one !== "" && !ANY_ADDRESS.test(one));
  const isKept = (known: string) => named.includes(known) || view.endpoints.includes(known);
  if (view.addresses.every(isKept)) return named;
  const { nodes } = await channel.unary("Status", { cluster: false, brief: true }, scope.signal);
  return nodes[0]?.role === "leader" ? named : [...view.addresses, ...named];
}

/** Does not keep the process alive. */
async function isOpenAfter(
  delayMs: number,
  { background, closing }: ClientContext,
): Promise<boolean> {
  await sleep(background, delayMs, closing).catch(() => undefined);
  return !closing.aborted;
}

function noAnswer(addresses: readonly string[], errors: readonly LogError[]): LogError {
  const mismatch = errors.findLast(({ code }) => code === "CLUSTER_MISMATCH");
  if (mismatch !== undefined) return mismatch;
  const [first] = errors;
  const final = ["INVALID_ARGUMENT", "PERMISSION_DENIED"];
  const isCertain = ({ code, message }: LogError) =>
    final.includes(code) || message.includes(NO_TLS);
  if (first !== undefined && errors.every(isCertain)) return first;
  const message = `no member answers at ${addresses.join(", ")}`;
  const other = errors.find((error) => !isRefused(error.message));
  if (other === undefined) {
    const hint = "is the cluster up? `balsa cluster up` starts one; --endpoints names another";
    return new LogError("UNAVAILABLE", message, { hint, cause: first });
  }
  const hint =
    other.hint ??
    "check the address, and what lies between (a firewall, a proxy); a node with TLS needs tls.ca";
  return new LogError("UNAVAILABLE", `${message} (${other.message})`, { hint, cause: other });
}
