import { AssertionError } from "../common/assert.ts";
import { FatalError, LogError } from "../common/errors.ts";
import { messageAbout } from "../common/log-hints.ts";
import { DEFAULT_LOG, isDefaultLog, type LogRef } from "../common/log-id.ts";
import type { Scheduler } from "../common/platform.ts";
import { messageOf } from "../common/realms.ts";
import { sleep } from "../common/scope.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { LocalLogContext } from "../features/context.ts";
import type { SharedTick } from "../replica/budgets/shared-tick.ts";
import type { LogPolicy, NodeOptions } from "../replica/log-context.ts";
import { ClusterMembers } from "../replica/members/cluster-members.ts";
import type { NodeMetrics } from "../replica/observers/metrics/metrics.ts";
import { RuntimeMetrics } from "../replica/observers/metrics/runtime-metrics.ts";
import { RECORDED_EVENTS, Tracer } from "../replica/observers/tracer.ts";
import { inlineWorkers } from "../storage/compaction/index.ts";
import { LOGS_DIRECTORY } from "../storage/disk/layout.ts";
import { batchCodec } from "../wire/records/record-batch.ts";
import type { NodeDependencies } from "./node-dependencies.ts";

/** The parts of a context that each log has in addition to the dependencies of its node. */
export interface LogParts
  extends Pick<
    LocalLogContext,
    | "budgets"
    | "defaultLog"
    | "fail"
    | "keysOf"
    | "neighbour"
    | "stopped"
    | "storeOwner"
    | "transport"
    | "unexpected"
    | "whyUnreadable"
  > {
  readonly options: NodeOptions;
  readonly registry: NodeMetrics;
  readonly logRef: LogRef;
  /** Aborts when the files of the log are closed. */
  readonly closed: AbortSignal;
}

/** Everything in which the context of the default log differs from that of a named log. */
interface Choices
  extends Pick<LocalLogContext, "embedded" | "fileSystem" | "policy" | "scheduler"> {
  /** How many trace events the log keeps. */
  readonly recordedEvents: number;
}

/** The default log never waits for another log, because all other logs depend on it. */
export const DEFAULT_LOG_POLICY: LogPolicy = {
  managesCluster: true,
  pathPrefix: "",
  tick: undefined,
  handOver: (transfer) => void transfer(),
  handOverUnfit: (transfer) => void transfer(),
};

/** A named log keeps fewer trace events, because a node may have a hundred named logs. */
const RECORDED_EVENTS_OF_NAMED_LOG = 256;

/** Builds the context of one log. All logs of the node share `deps`. */
export function logContext(deps: NodeDependencies, parts: LogParts): LocalLogContext {
  const { budgets, defaultLog, fail, logRef, options, registry, transport } = parts;
  const { atMoment, clock, encryption, observe, random, traceDetails = false } = deps;
  const { nodeId } = options;
  const { embedded, fileSystem, policy, recordedEvents, scheduler } = isDefaultLog(logRef)
    ? choicesForDefaultLog(deps)
    : choicesForNamedLog(deps, parts);

  const metrics = new RuntimeMetrics(registry, clock);
  const trace = (event: TraceEvent): void => {
    metrics.trace.traced(event);
    deps.trace(event);
  };

  const runDeps = {
    fileSystem,
    codec: batchCodec,
    encryption: encryption && { cipher: encryption, random },
    pause: (delayMs: number) => sleep(deps.scheduler, delayMs),
  };

  const tracer = new Tracer(nodeId, clock, trace, traceDetails, logRef, recordedEvents);

  return {
    ...deps,
    nodeId,
    logRef,
    policy,
    defaultLog,
    options,
    budgets,
    fileSystem,
    transport,
    encryption: encryption?.forLog(logRef.cipherId ?? logRef.id),
    scheduler,
    embedded,
    observe: observe && ((unstarted) => observe(unstarted, logRef)),
    failpoint:
      atMoment && ((name, facts) => atMoment({ name, node: nodeId, log: logRef.name, facts })),
    members: new ClusterMembers(options, defaultLog?.members),
    compactionWorkers: deps.compactionWorkers ?? inlineWorkers(runDeps),
    tracer,
    metrics,
    stopped: parts.stopped,
    neighbour: parts.neighbour,
    keysOf: parts.keysOf,
    storeOwner: parts.storeOwner,
    whyUnreadable: parts.whyUnreadable,
    fail,
    unexpected: parts.unexpected,
  };
}

function choicesForDefaultLog({ embedded, fileSystem, scheduler }: NodeDependencies): Choices {
  const policy = DEFAULT_LOG_POLICY;
  return { embedded, fileSystem, policy, recordedEvents: RECORDED_EVENTS, scheduler };
}

/** Named logs share one tick and one queue of syncs, and take turns for elections. */
function choicesForNamedLog(
  deps: NodeDependencies,
  { budgets, closed, logRef }: LogParts,
): Choices {
  const { elections, handOvers, sharedDisk, tick } = budgets;
  return {
    embedded: undefined,
    fileSystem: sharedDisk,
    recordedEvents: RECORDED_EVENTS_OF_NAMED_LOG,
    scheduler: until(closed, deps.scheduler, tick),
    policy: {
      managesCluster: false,
      pathPrefix: `${LOGS_DIRECTORY}/${logRef.id}/`,
      tick,
      // After a restart, a third of all logs want a transfer at once. A transfer can wait, but an
      // election cannot, so transfers are skipped while syncs are waiting.
      handOver: (transfer) =>
        void handOvers.run(async () => (sharedDisk.syncs.areWaiting() ? undefined : transfer())),
      handOverUnfit: (transfer) => void elections.run(transfer),
    },
  };
}

/**
 * Returns the error that ends the node, with the exit code for its kind.
 * @param log the name of the log in which the error happened
 */
export function asFatal(thrown: unknown, log = DEFAULT_LOG.name): FatalError {
  if (log !== DEFAULT_LOG.name) {
    const { cause, kind, message } = asFatal(thrown);
    return new FatalError(kind, messageAbout(log, message), cause);
  }

  if (thrown instanceof FatalError) return thrown;
  if (thrown instanceof LogError && thrown.code === "CORRUPT") {
    return new FatalError("corruption", thrown.message, thrown);
  }

  const message = messageOf(thrown);
  const kind = thrown instanceof AssertionError ? "a safety invariant does not hold" : "a bug";
  return new FatalError("invariant", `${kind}: ${message}`, thrown);
}

/**
 * Returns a scheduler that sets no more timers once `gone` is aborted. Otherwise a repeating timer
 * would keep a deleted log in memory.
 */
function until(gone: AbortSignal, scheduler: Scheduler, tick: SharedTick): Scheduler {
  return {
    after: (delayMs, run) => (gone.aborted ? () => undefined : tick.after(delayMs, run)),
    defer: (run) => scheduler.defer(run),
  };
}
