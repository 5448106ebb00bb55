import { ADVERTISE_HINT, isRefused, notReachable } from "../common/address.ts";
import { LogError, type LogErrorDetails } from "../common/errors.ts";
import type { LogId } from "../common/log-id.ts";
import type { Scheduler, SinceCongested } from "../common/ports.ts";
import { Scope } from "../common/scope.ts";
import { type CallNetwork, type Channel, clusterMismatch } from "../wire/call-network.ts";
import type { Endpoints } from "./endpoints.ts";

/** A node that does not name its cluster within this is given up: it may be paused. */
const CHECK_TIMEOUT_MS = 3000;

interface BindingOptions {
  readonly network: CallNetwork;
  readonly scheduler: Scheduler;
  readonly view: Endpoints;
  /** Absent: that of the first endpoint that names one. */
  readonly clusterId: string | undefined;
  /** Ends the client: every address that it knows belongs to another cluster. */
  readonly end: (error: LogError) => void;
}

/**
 * Binds all calls of a client to one cluster. Offsets, sequences and positions mean nothing in
 * another one, and an address may lead to another one: a forwarded port, a restored backup.
 */
export class ClusterBinding {
  readonly #options: BindingOptions;
  #clusterId: string | undefined;
  /** Addresses at which the cluster has answered, and no connection has failed since. */
  readonly #own = new Set<string>();
  /** Addresses at which another cluster has answered, with what it said. */
  readonly #foreign = new Map<string, LogError>();
  /** Addresses at which the cluster has ever answered. */
  readonly #reached = new Set<string>();
  /** Why the others could not be reached, if a node has named them. */
  readonly #unreached = new Map<string, LogError>();
  /** The address of the leader, as a node named it last. */
  #namedLeader: string | undefined;

  constructor(options: BindingOptions) {
    this.#options = options;
    this.#clusterId = options.clusterId;
  }

  /** Undefined while the nodes have not formed a cluster. */
  get clusterId(): string | undefined {
    return this.#clusterId;
  }

  /**
   * The calls to the node at `address`. Each of them names the cluster, and the node checks it.
   * Older nodes do not, so a new connection begins with the question which cluster is there.
   */
  async channel(address: string, signal: AbortSignal, logId?: LogId): Promise<Channel> {
    if (!this.#own.has(address)) {
      using scope = new Scope()
        .follow(signal)
        .limit(this.#options.scheduler, CHECK_TIMEOUT_MS, this.congestion(address));
      await this.check(address, scope.signal);
    }
    return this.#options.network.channel(address, this.#clusterId, logId);
  }

  /** For time limits of calls to `address` (absent: to any node), which a slow link extends. */
  congestion(address?: string): SinceCongested {
    return () => this.#options.network.sinceCongested?.(address) ?? Number.POSITIVE_INFINITY;
  }

  /** Asks the node at `address` for its cluster. @throws LogError CLUSTER_MISMATCH */
  async check(address: string, signal: AbortSignal): Promise<void> {
    const { network, view } = this.#options;
    const request = { cluster: false, brief: true };
    const { nodes } = await network.channel(address, undefined).unary("Status", request, signal);
    const found = nodes[0]?.clusterId || undefined;
    if (found === undefined) return;
    // An address that a node has named may mean something else on this machine.
    if (this.#clusterId === undefined && !view.endpoints.includes(address))
      throw new LogError("UNAVAILABLE", "no endpoint has named its cluster yet");
    this.#clusterId ??= found;
    const mismatch = clusterMismatch(found, this.#clusterId);
    if (mismatch !== undefined) throw mismatch;
    this.#own.add(address);
    this.#reached.add(address);
    this.#unreached.delete(address);
    this.#foreign.delete(address);
  }

  /**
   * Notes that a call to `address` failed. Returns the error for the caller: it names the address,
   * or the other cluster if that is what stands in the way.
   */
  failed(address: string, thrown: unknown): LogError {
    const error = LogError.from(thrown);
    const { code, leader } = error;
    if (code === "CLUSTER_MISMATCH") this.#foreign.set(address, error);
    if (code === "CLUSTER_MISMATCH" || code === "UNAVAILABLE") {
      this.#own.delete(address);
      if (!this.#isAnswering && this.#foreign.size > 0) return this.#replaced(error);
    }
    if (code === "CLUSTER_MISMATCH") return this.#unreachable(address, error);
    if (leader !== undefined && this.#foreign.has(leader)) return this.#unreachable(leader, error);
    return this.#advertised(address, error) ?? withAddress(error, address, !this.#isAnswering);
  }

  /** A former member does not count: no call goes there, so none would show that it is gone. */
  get #isAnswering(): boolean {
    return this.#options.view.addresses.some((address) => this.#own.has(address));
  }

  /** The error if the leader's advertised address is the cause, as behind one forwarded port. */
  #advertised(address: string, error: LogError): LogError | undefined {
    const { code, leader } = error;
    if (code === "NOT_LEADER" && leader === address) {
      const message = `the leader advertises ${address}, but another node answers there`;
      return changed(error, message, { hint: ADVERTISE_HINT });
    }
    if (code === "NOT_LEADER" || code === "NO_QUORUM") this.#namedLeader = leader;
    else if (code !== "UNAVAILABLE" && code !== "TIMEOUT") return undefined;
    else if (this.#reached.has(address) || this.#options.view.endpoints.includes(address))
      return undefined;
    else this.#unreached.set(address, error);
    const named = this.#namedLeader;
    const cause = named === undefined ? undefined : this.#unreached.get(named);
    if (named === undefined || cause === undefined) return undefined;
    const { message, hint } = notReachable("the leader", named, cause.message);
    const { outcome, term } = error;
    const details = { outcome, leader, term, hint: cause.hint ?? hint, cause };
    return new LogError("UNAVAILABLE", message, details);
  }

  /** Only nodes of other clusters answer. */
  #replaced(cause: LogError): LogError {
    const { view, end } = this.#options;
    const addresses = [...this.#foreign.keys()].toSorted().join(", ");
    const message = `cluster ${this.#clusterId} is gone: another cluster answers at ${addresses}`;
    const hint =
      "if it was restored or replaced, acknowledged records may be missing: " +
      "start the program again, and continue from what the log has";
    const error = new LogError("CLUSTER_MISMATCH", message, { hint, cause });
    if (view.addresses.every((address) => this.#foreign.has(address))) end(error);
    return changed(error, message, { outcome: cause.outcome });
  }

  /** The cluster answers, but not at this address. */
  #unreachable(address: string, cause: LogError): LogError {
    const { outcome, leader } = cause;
    const message = `another cluster answers at ${address}, not cluster ${this.#clusterId}`;
    const hint = ADVERTISE_HINT;
    return new LogError("CLUSTER_MISMATCH", message, { outcome, leader, hint, cause });
  }
}

/**
 * The same error with its address, unless the message names it.
 * @param isAlone no other node is known to answer
 */
function withAddress(error: LogError, address: string, isAlone: boolean): LogError {
  if (error.message.includes(address)) return error;
  const isDown = isAlone && isRefused(error.message);
  const hint = error.hint ?? (isDown ? "is the cluster up at this address?" : undefined);
  return changed(error, `${address}: ${error.message}`, { hint });
}

/** The same error with another message, and other details. */
export function changed(error: LogError, message: string, details: LogErrorDetails): LogError {
  const { code, outcome, leader, term, logStartOffset, hint } = error;
  const same = { outcome, leader, term, logStartOffset, hint, cause: error };
  return new LogError(code, message, { ...same, ...details });
}
