import { reasonOf } from "../common/error-reasons.ts";
import { LogError } from "../common/errors.ts";
import { deletedLog } from "../common/log-errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import { DEFAULT_LOG_NAME, type LogId } from "../common/log-id.ts";
import type { Scheduler, SinceCongested } from "../common/ports.ts";
import { Scope } from "../common/scope.ts";
import type { Channel } from "../wire/call-network.ts";
import type { WireConsistency } from "../wire/messages/log-messages.ts";
import { changed, type ClusterBinding } from "./binding.ts";

/** A node that does not resolve a name within this is given up: it may be paused. */
const RESOLVE_TIMEOUT_MS = 3000;
/** A caller that can do without a majority waits for one no longer. */
const MAJORITY_PATIENCE_MS = 500;

/**
 * Binds calls to one log of the cluster. Its name is resolved by the first call, and never again:
 * offsets, sequences and positions mean nothing in a later log of the same name.
 */
export class LogBinding {
  readonly name: string;
  readonly #cluster: ClusterBinding;
  readonly #scheduler: Scheduler;
  /** The id that the name must have. */
  readonly #expected: LogId | undefined;
  #id: LogId | undefined;

  constructor(cluster: ClusterBinding, scheduler: Scheduler, name: string, expected?: LogId) {
    this.name = name;
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#expected = expected;
  }

  get clusterId(): string | undefined {
    return this.#cluster.clusterId;
  }

  /** Absent for the default log, and until the name is resolved. */
  get id(): LogId | undefined {
    return this.#id;
  }

  get isResolved(): boolean {
    return this.#id !== undefined || this.name === DEFAULT_LOG_NAME;
  }

  /** Notes the id that a node has given for the name. The first one stays. */
  resolved(id: LogId): void {
    if ((this.#expected ?? id) !== id) throw deletedLog(this.name);
    if (this.isResolved) return;
    if (id === "") throw new LogError("UNAVAILABLE", `the node gave no id for "${this.name}"`);
    this.#id = id;
  }

  /**
   * The calls for this log to the node at `address`.
   * @param isLocal the caller can do with what that node knows, if no majority answers
   */
  channel(address: string, signal: AbortSignal, isLocal = false): Promise<Channel> {
    if (this.isResolved) return this.#cluster.channel(address, signal, this.#id);
    return this.#resolve(address, signal, isLocal).then(() => this.channel(address, signal));
  }

  congestion(address?: string): SinceCongested {
    return this.#cluster.congestion(address);
  }

  /** As {@link ClusterBinding.failed}. The nodes have forgotten the name of a deleted log. */
  failed(address: string, thrown: unknown): LogError {
    const error = LogError.from(thrown);
    if (error.code !== "LOG_NOT_FOUND")
      return errorAbout(this.name, this.#cluster.failed(address, error));
    if (reasonOf(error) !== "deletedLogId") return errorAbout(this.name, error);
    return changed(error, deletedLog(this.name).message, {});
  }

  async #resolve(address: string, signal: AbortSignal, isLocal: boolean): Promise<void> {
    const channel = await this.#cluster.channel(address, signal);
    const ask = async (consistency: WireConsistency, timeoutMs: number): Promise<void> => {
      using scope = new Scope()
        .follow(signal)
        .limit(this.#scheduler, timeoutMs, this.congestion(address));
      const request = { name: this.name, consistency };
      this.resolved((await channel.unary("ResolveLog", request, scope.signal)).id);
    };
    try {
      await ask("CONSISTENCY_LINEARIZABLE", isLocal ? MAJORITY_PATIENCE_MS : RESOLVE_TIMEOUT_MS);
    } catch (thrown) {
      const { code, hint, message, retryable } = LogError.from(thrown);
      if (!retryable && code !== "TIMEOUT") throw thrown;
      // The leader that the error may name is that of the default log.
      const undecided = new LogError(code, message, { hint, cause: thrown });
      if (!isLocal) throw undecided;
      await ask("CONSISTENCY_LOCAL", RESOLVE_TIMEOUT_MS).catch((local: unknown) => {
        // A node that is behind may have an earlier log of this name. If it runs an earlier
        // release, it also denies every log that it does not know.
        throw LogError.from(local).code === "LOG_NOT_FOUND" ? undecided : local;
      });
    }
  }
}
