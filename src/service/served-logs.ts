import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG, type LogId } from "../common/log-id.ts";
import type { Cancel } from "../common/ports.ts";
import type { NodeMetrics } from "../runtime/metrics/metrics.ts";
import type { LogApi } from "../runtime/node-api.ts";
import {
  LEADERLESS_PATIENCE_MS,
  OpenCalls,
  type ServiceContext,
  ServiceMetrics,
  shuttingDown,
} from "./context.ts";

type Shared = Omit<ServiceContext, "log" | "calls" | "metrics">;

interface Served {
  readonly context: ServiceContext;
  readonly end: (reason: LogError) => void;
}

/** Keeps the service context of each log, from the log's first call until its deletion. */
export class ServedLogs {
  readonly defaultContext: ServiceContext;
  readonly #shared: Shared;
  readonly #served = new Map<LogApi, Served>();
  #isClosed = false;

  constructor(shared: Shared, metrics: NodeMetrics) {
    this.#shared = shared;
    this.defaultContext = this.#serve(shared.node.defaultLog, metrics);
  }

  /**
   * Returns the context of a log.
   * @throws LogError LOG_NOT_FOUND if the log is deleted, UNAVAILABLE while it is not open here
   */
  of(logId: LogId): ServiceContext {
    // The context of the default log outlives `close`, and then ends every call itself.
    if (logId === DEFAULT_LOG.id) return this.defaultContext;
    if (this.#isClosed) throw shuttingDown();
    const log = this.#shared.node.of(logId);
    log.deleted.throwIfAborted();
    return this.#served.get(log)?.context ?? this.#serve(log, log.registry);
  }

  /** Ends the open calls with `CLOSED`. Every later call is ended as soon as it begins. */
  close(): void {
    this.#isClosed = true;
    for (const { end } of this.#served.values()) end(shuttingDown());
  }

  #serve(log: LogApi, registry: NodeMetrics): ServiceContext {
    const calls = new OpenCalls();
    const context = { ...this.#shared, log, calls, metrics: new ServiceMetrics(registry, calls) };
    const endWatch = watchLeader(context);
    const endLagWatch = watchLag(context);
    const end = (reason: LogError): void => {
      this.#served.delete(log);
      endWatch();
      endLagWatch();
      calls.close(reason);
    };
    log.deleted.addEventListener("abort", () => end(LogError.from(log.deleted.reason)));
    this.#served.set(log, { context, end });
    return context;
  }
}

/**
 * Ends the calls that need a leader when this node has known none for longer than an election
 * takes. A tail on a partitioned node would not receive the records that the other nodes commit.
 * @returns a function that stops watching
 */
function watchLeader({ log, scheduler, calls }: ServiceContext): () => void {
  let cancel: Cancel | undefined;
  const check = (): void => {
    if (log.healthy) {
      cancel?.();
      cancel = undefined;
      return;
    }
    cancel ??= scheduler.after(LEADERLESS_PATIENCE_MS, () => {
      cancel = undefined;
      calls.leaderLost(
        new LogError("NO_QUORUM", `${log.nodeId} has no contact with a leader`, {
          hint: "tail from another node, or with consistency local",
        }),
      );
      // The timer restarts, so that tails that begin later are ended too.
      check();
    });
  };
  const unsubscribe = log.onChange(check);
  check();
  return () => {
    unsubscribe();
    cancel?.();
  };
}

/** A follower that gets committed entries this late is worse for a tail than any other node. */
const MAX_TAIL_LAG_MS = 2000;

/**
 * Ends the calls that need a leader when this follower lags. With a full, slow or hanging disk it
 * still hears the leader, but its tails would get their records late or never.
 * @returns a function that stops watching
 */
function watchLag({ log, scheduler, calls }: ServiceContext): () => void {
  let cancel: Cancel | undefined;
  const checkLater = (): void => {
    cancel ??= scheduler.after(LEADERLESS_PATIENCE_MS, () => {
      cancel = undefined;
      const { behind = "it gets entries too slowly", healthy, lagMs = 0, nodeId } = log;
      if (healthy && lagMs > MAX_TAIL_LAG_MS)
        calls.leaderLost(
          new LogError("UNAVAILABLE", `${nodeId} is behind the leader: ${behind}`, {
            hint: "tail from another node, or with consistency local",
          }),
        );
      if (calls.isLeaderNeeded) checkLater();
    });
  };
  calls.onLeaderNeeded = checkLater;
  return () => {
    calls.onLeaderNeeded = undefined;
    cancel?.();
  };
}
