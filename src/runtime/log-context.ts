import { AssertionError } from "../common/assert.ts";
import { FatalError, LogError } from "../common/errors.ts";
import { messageAbout } from "../common/log-hints.ts";
import type { NamedLog } from "../common/log-id.ts";
import type { Scheduler } from "../common/ports.ts";
import type { TraceEvent } from "../common/trace.ts";
import { inlineWorkers } from "../storage/compaction/index.ts";
import { batchCodec } from "../wire/records/record-batch.ts";
import { ClusterMembers } from "./cluster-members.ts";
import { type NodeContext, type NodeOptions, type NodePorts, pause } from "./context.ts";
import type { NodeMetrics } from "./metrics/metrics.ts";
import { RuntimeMetrics } from "./metrics/runtime-metrics.ts";
import type { SharedTick } from "./shared-tick.ts";
import { Tracer } from "./tracer.ts";

/** What a log has of its own, beside the ports of its node. */
export interface LogParts
  extends Pick<NodeContext, "budgets" | "defaultLog" | "fail" | "transport"> {
  readonly options: NodeOptions;
  readonly registry: NodeMetrics;
  readonly named: NamedLog | undefined;
  /** Aborts when the files of the log are closed. */
  readonly closed: AbortSignal;
}

/** The context of one log. What `ports` has, all logs of the node share. */
export function logContext(ports: NodePorts, parts: LogParts): NodeContext {
  const { budgets, closed, defaultLog, fail, named, options, registry, transport } = parts;
  const { clock, encryption, observe, random, traceDetails = false } = ports;
  const { nodeId } = options;
  const fileSystem = named === undefined ? ports.fileSystem : budgets.sharedDisk;
  const metrics = new RuntimeMetrics(registry, clock);
  const trace = (event: TraceEvent): void => {
    metrics.trace.traced(event);
    ports.trace(event);
  };
  const runPorts = {
    fileSystem,
    codec: batchCodec,
    encryption: encryption && { cipher: encryption, random },
    pause: (delayMs: number) => pause(ports.scheduler, delayMs),
  };
  return {
    ...ports,
    nodeId,
    named,
    defaultLog,
    options,
    budgets,
    fileSystem,
    transport,
    encryption: encryption?.forLog(named?.id),
    scheduler: named === undefined ? ports.scheduler : until(closed, ports.scheduler, budgets.tick),
    embedded: named === undefined ? ports.embedded : undefined,
    observe: observe && ((unstarted) => observe(unstarted, named)),
    members: new ClusterMembers(options, defaultLog?.members),
    compactionWorkers: ports.compactionWorkers ?? inlineWorkers(runPorts),
    tracer: new Tracer(nodeId, clock, trace, traceDetails, named),
    metrics,
    fail,
  };
}

/**
 * The error that ends the node, with the exit code for its kind.
 * @param log the named log in which it happened
 */
export function asFatal(thrown: unknown, log?: string): FatalError {
  if (log !== undefined) {
    const { cause, kind, message } = asFatal(thrown);
    return new FatalError(kind, messageAbout(log, message), cause);
  }
  if (thrown instanceof FatalError) return thrown;
  if (thrown instanceof LogError && thrown.code === "CORRUPT")
    return new FatalError("corruption", thrown.message, thrown);
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  const kind = thrown instanceof AssertionError ? "a safety invariant does not hold" : "a bug";
  return new FatalError("invariant", `${kind}: ${message}`, thrown);
}

/** The process outlives a deleted log: no timer that sets itself again may keep it in memory. */
function until(gone: AbortSignal, scheduler: Scheduler, tick: SharedTick): Scheduler {
  return {
    after: (delayMs, run) => (gone.aborted ? () => undefined : tick.after(delayMs, run)),
    defer: (run) => scheduler.defer(run),
  };
}
