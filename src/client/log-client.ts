import { isFailure } from "../common/connection-failures.ts";
import { reasonOf } from "../common/error-reasons.ts";
import { LogError } from "../common/errors.ts";
import { checkLogName, DEFAULT_LOG_NAME, isLogId } from "../common/log-id.ts";
import { allowManyListeners } from "../common/many-listeners.ts";
import { isSamePartition } from "../common/partition-name.ts";
import { randomInteger } from "../common/platform.ts";
import { Scope, sleep, within } from "../common/scope.ts";
import { topicOf } from "../common/topics.ts";
import { OTHER_ENDPOINTS_MS } from "../wire/answers/superseded.ts";
import { ClusterBinding } from "./connection/binding.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  checkCallOptions,
  type ClientContext,
  type ClientDependencies,
} from "./connection/calls.ts";
import { Endpoints, type LeaderInfo } from "./connection/endpoints.ts";
import { type Log, LogHandle, OpenWriters } from "./log.ts";
import { LogBinding } from "./connection/log-binding.ts";
import { type Logs, createLogs, idIn, type LogOptions } from "./admin/logs.ts";
import { withOneTimeout } from "./admin/one-timeout.ts";
import type { Names, Signatures } from "./usage-checks.ts";
import { ReadWindow } from "./reading/read-window.ts";
import { isFinal, Retries, type RetryOptions, retryPolicy } from "./connection/retries.ts";
import { RetryBudget } from "./connection/retry-budget.ts";

/** The settings of a client that do not depend on its network. */
export interface ClientSettings {
  /**
   * The only cluster that the client may talk to. A program that stores offsets should store
   * `clusterId` with them. By default, the client uses the cluster that answers first.
   */
  readonly clusterId?: string | undefined;
  /** If false, every call is tried only once, and appends fail when their stream breaks. */
  readonly retry?: RetryOptions | false | undefined;
}

export const CLIENT_SETTINGS: Names<ClientSettings> = {
  clusterId: true,
  retry: { maxElapsedMs: true, initialMs: true, maxMs: true },
};

const LOG_OPTIONS: Names<LogOptions> = { id: true };

const LOGS_SIGNATURES: Signatures<Logs> = {
  create: [true, "opaque", { ifNotExists: "boolean", partitions: true, ...CALL_OPTIONS }],
  extend: [true, true, { confirmMovedKeys: "boolean", ...LOG_OPTIONS, ...CALL_OPTIONS }],
  list: [CALL_OPTIONS],
  describe: [true, CALL_OPTIONS],
  delete: [true, { ...LOG_OPTIONS, ...CALL_OPTIONS }],
};

/** A connection to a cluster. Its {@link Log} methods work on the default log. */
export interface Client extends Log, AsyncDisposable {
  /**
   * The id of the only cluster that this client calls. A restored or rescued cluster has a new id.
   * Undefined until the nodes have formed a cluster.
   */
  readonly clusterId: string | undefined;
  /**
   * Returns a handle for the named log. The handle looks up the name on its first call, so keep it
   * for later calls.
   * @throws LogError INVALID_ARGUMENT if the name is not valid
   */
  log(name: string, options?: LogOptions): Log;
  /** Creates, lists and deletes logs. */
  readonly logs: Logs;
  on(event: "leader", listener: (leader: LeaderInfo) => void): Client;
  /**
   * Lets all workers finish their jobs. Then it flushes and closes all producers, leaves all
   * groups, and ends all tails and connections. It does not wait for the body of a group's loop.
   * To let that finish, first abort the group's `signal` and await the loop.
   */
  close(): Promise<void>;
}

/**
 * Implements `connect` with the given dependencies. Closing the client closes their network.
 * @param isFixed whether reads go only to the given addresses, even if they fail there
 */
export async function openClient(
  { network, ...deps }: ClientDependencies,
  given: readonly string[],
  { clusterId, retry }: ClientSettings,
  call: CallOptions = {},
  isFixed = false,
): Promise<Client> {
  const policy = retryPolicy(retry);
  const { random, scheduler } = deps;
  const endpoints = new Endpoints(given, randomInteger(random, 0, given.length - 1), isFixed);

  const closing = new AbortController();
  // Every pending call adds a listener, so a large number of them is not a leak.
  allowManyListeners(closing.signal);
  const end = (error: LogError): void => {
    closing.abort(error);
    network.close();
  };
  network.onLost?.(end);

  const binding = new ClusterBinding({ network, scheduler, endpoints, clusterId, end });
  const shared = {
    endpoints,
    policy,
    retryBudget: new RetryBudget(deps.clock, scheduler),
    closing: closing.signal,
    unanswered: { batches: 0 },
    readWindow: new ReadWindow(deps.clock),
    pendingStarts: new Map<string, Promise<void>>(),
  };
  const learnMembers = (address: string): Promise<boolean> => learnMembersAt(context, address);
  const context = firstContext({ ...deps, ...shared, learnMembers }, binding);

  const news = new MemberNews();
  network.onMembersChanged?.((address) => news.announced(address));

  try {
    const spare = await firstContact(context, binding, call);
    void followMembers(context, news, spare);
  } catch (thrown) {
    network.close();
    throw thrown;
  }

  return new LogClient(context, new OpenWriters(), end);
}

/** Creates the context of the default log, whose `forLog` creates the contexts of other logs. */
function firstContext(
  shared: Omit<ClientContext, "binding" | "forLog" | "seenEnd">,
  cluster: ClusterBinding,
): ClientContext {
  const { scheduler, endpoints } = shared;

  const forLog = (name: string, id?: string): ClientContext => {
    checkLog(name, id);
    if (isSamePartition(name, DEFAULT_LOG_NAME)) return first;
    const binding = new LogBinding(cluster, scheduler, name, id);
    return { ...shared, endpoints: endpoints.forLog(), binding, forLog, seenEnd: 0 };
  };

  const binding = new LogBinding(cluster, scheduler, DEFAULT_LOG_NAME);
  const first = { ...shared, binding, forLog, seenEnd: 0 };
  return first;
}

/** @throws LogError INVALID_ARGUMENT */
function checkLog(name: string, id: string | undefined): void {
  const isNamed = topicOf(checkLogName(name)) !== DEFAULT_LOG_NAME;
  if (id === undefined || id === null || (isLogId(id) && isNamed)) return;
  throw new LogError("INVALID_ARGUMENT", `the id of "${name}" cannot be ${JSON.stringify(id)}`, {
    hint: "give the `id` of an earlier handle, or leave it out",
  });
}

class LogClient extends LogHandle implements Client {
  readonly logs: Logs;
  readonly #context: ClientContext;
  readonly #writers: OpenWriters;
  readonly #end: (error: LogError) => void;
  #closed: Promise<void> | undefined;

  constructor(context: ClientContext, writers: OpenWriters, end: (error: LogError) => void) {
    super(context, writers);
    this.#context = context;
    this.#writers = writers;
    this.#end = end;
    const unlimited = createLogs(context, (log) => new LogHandle(log, writers));
    const logs = withOneTimeout(context, unlimited, LOGS_SIGNATURES);
    this.logs = context.mistakes?.checking("logs.", logs, LOGS_SIGNATURES) ?? logs;
  }

  get clusterId(): string | undefined {
    return this.#context.binding.clusterId;
  }

  log(name: string, options?: LogOptions): Log {
    const context = this.#context.forLog(name, idIn(options));
    context.mistakes?.checkOptions("log()", options, LOG_OPTIONS);
    return new LogHandle(context, this.#writers);
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    await this.#writers.close();
    this.#end(new LogError("CLOSED", "the client is closed"));
  }
}

/** How long the first answer may take. */
const CONNECT_TIMEOUT_MS = 5000;

/** An endpoint that takes longer than this to fail counts as silent: its node may be paused. */
const SILENT_MS = 2000;

/**
 * Contacts every endpoint, and waits for the first answer. Silent endpoints are retried meanwhile.
 * @returns the members' addresses as a fallback if only one endpoint was given, or else nothing
 * @throws LogError UNAVAILABLE
 */
async function firstContact(
  context: ClientContext,
  binding: ClusterBinding,
  options: CallOptions,
): Promise<readonly string[]> {
  checkCallOptions(options);
  const { endpoints, clock, scheduler } = context;
  const startedMs = clock.nowMs();
  using scope = new Scope()
    .follow(options.signal)
    .limit(scheduler, options.timeoutMs ?? CONNECT_TIMEOUT_MS);

  let isOver = false;
  const ask = async (address: string): Promise<void> => {
    const retries = new Retries(context, "member");
    while (!isOver) {
      try {
        return await binding.check(address, scope.signal);
      } catch (thrown) {
        const error = binding.failed(address, thrown);
        const isSilent = error.code === "UNAVAILABLE" && clock.nowMs() - startedMs >= SILENT_MS;
        if (!isSilent || isFailure(error.message, "refused")) throw error;

        await retries.pause(error, scope.signal);
        if (scope.signal.aborted) throw error;
      }
    }
  };

  const answers = endpoints.addresses.map(ask);
  try {
    await Promise.any(answers);
  } catch (thrown) {
    const errors = (thrown as AggregateError).errors.map((each) => LogError.from(each));
    const ended = scope.error;
    if (ended?.code === "ABORTED") throw ended;
    throw noAnswer(endpoints.addresses, errors);
  } finally {
    // Further attempts would outlive the client, and keep its process from ending.
    isOver = true;
  }

  if (binding.mayMissMembers) {
    // The first answer may come from an old copy of a node, which only a later member can show.
    using others = new Scope().follow(scope.signal).limit(scheduler, OTHER_ENDPOINTS_MS);
    await within(others.signal, Promise.allSettled(answers)).catch(() => undefined);
    if (scope.error?.code === "ABORTED") throw scope.error;
  }

  if (endpoints.given.length > 1) return [];
  const asked = membersBy(context, endpoints.anyMember()).catch(() => []);
  const spare = await within(scope.signal, asked).catch(() => []);
  if (scope.error?.code === "ABORTED") throw scope.error;
  return spare;
}

/** How often a client asks for the list of members, and how long a node may take to answer. */
const MEMBERS_EVERY_MS = 10_000;
const MEMBERS_TIMEOUT_MS = 1000;
/** Matches a wildcard listening address, to which a client cannot connect. */
const ANY_ADDRESS = /^(0\.0\.0\.0|\[::\]):/;
/**
 * The delay before the client first asks for the addresses of all cluster members. Many clients
 * make one call and then close, so with this delay they never send that request.
 */
const FIRST_MEMBERS_DELAY_MS = 500;

/**
 * Keeps the members' addresses up to date until the client closes, because all of the original
 * endpoints may be replaced over time. The client asks the nodes in turn, because a node that was
 * removed or cut off repeats its old list forever. A node that announces a change is asked at once.
 * @param spare fallback addresses, which are added if no node has answered yet
 */
async function followMembers(
  context: ClientContext,
  news: MemberNews,
  spare: readonly string[],
): Promise<void> {
  const { closing, endpoints } = context;
  let delayMs = FIRST_MEMBERS_DELAY_MS;
  let asked: string | undefined;
  let hasLearned = false;

  for (;;) {
    const announcer = await news.next(delayMs, context);
    if (closing.aborted) return;
    delayMs = MEMBERS_EVERY_MS;

    const { addresses } = endpoints;
    const inTurn =
      asked === undefined ? addresses.indexOf(endpoints.anyMember()) : addresses.indexOf(asked) + 1;
    const first = announcer === undefined ? inTurn : Math.max(0, addresses.indexOf(announcer));

    for (asked of [...addresses.slice(first), ...addresses.slice(0, first)]) {
      if (closing.aborted) return;
      if (!(await learnMembersAt(context, asked))) continue;
      hasLearned = true;
      break;
    }

    if (!hasLearned) endpoints.learned([...endpoints.addresses, ...spare]);
  }
}

/**
 * Asks one node for the members' addresses and adopts them. Returns whether the node has answered.
 */
async function learnMembersAt(context: ClientContext, address: string): Promise<boolean> {
  // A failure is ignored, because a node that is down may never come back.
  const members = await membersBy(context, address).catch(() => undefined);
  if (members !== undefined) context.endpoints.learned(members);
  return members !== undefined;
}

/**
 * Asks one node for the members' addresses. Any node may add addresses, but only the leader's
 * answer may remove one.
 */
async function membersBy(context: ClientContext, address: string): Promise<readonly string[]> {
  const { binding, closing, scheduler, endpoints } = context;
  using scope = new Scope()
    .follow(closing)
    .limit(scheduler, MEMBERS_TIMEOUT_MS, binding.congestion(address));

  const channel = await binding.channel(address, scope.signal);
  const { members } = await channel.unary("Members", { local: true }, scope.signal);
  const named = members
    .map(({ clientAddress }) => clientAddress)
    .filter((one) => one !== "" && !ANY_ADDRESS.test(one));

  const isKept = (known: string) => named.includes(known) || endpoints.given.includes(known);
  if (endpoints.addresses.every(isKept)) return named;

  const { nodes } = await channel.unary("Status", { cluster: false, brief: true }, scope.signal);
  return nodes[0]?.role === "leader" ? named : [...endpoints.addresses, ...named];
}

/** Tracks the nodes that have announced a membership change and have not been asked since. */
class MemberNews {
  readonly #announcers = new Set<string>();
  #waiting: Scope | undefined;

  announced(address: string): void {
    this.#announcers.add(address);
    this.#waiting?.end(new LogError("ABORTED", "the members have changed"));
  }

  /**
   * Removes and returns the next such node, or returns undefined after `delayMs`. The wait does not
   * keep the process alive.
   */
  async next(delayMs: number, { background, closing }: ClientContext): Promise<string | undefined> {
    if (this.#announcers.size === 0) {
      using scope = (this.#waiting = new Scope().follow(closing));
      await sleep(background, delayMs, scope.signal).catch(() => undefined);
    }
    const [address] = this.#announcers;
    if (address !== undefined) this.#announcers.delete(address);
    return address;
  }
}

function noAnswer(addresses: readonly string[], errors: readonly LogError[]): LogError {
  const mismatch = errors.findLast(({ code }) => code === "CLUSTER_MISMATCH");
  if (mismatch !== undefined) return mismatch;

  const [first] = errors;
  const isCertain = (error: LogError) => isFinal(error) || reasonOf(error) === "noTls";
  if (first !== undefined && errors.every(isCertain)) return first;

  const message = `no member answers at ${addresses.join(", ")}`;
  const other = errors.find((error) => !isFailure(error.message, "refused"));
  if (other === undefined) {
    const hint = "is the cluster up? `balsa cluster up` starts one; --endpoints names another";
    return new LogError("UNAVAILABLE", message, { hint, cause: first });
  }

  const hint =
    other.hint ??
    "check the address, and what lies between (a firewall, a proxy); a node with TLS needs tls.ca";
  return new LogError("UNAVAILABLE", `${message} (${other.message})`, { hint, cause: other });
}
