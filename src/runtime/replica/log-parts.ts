import type { LogParts } from "../../storage/log-layout.ts";
import type { ReplicaContext } from "./replica-context.ts";

/** Returns the ends of the parts of a replica's log, from which `layoutOf` places its records. */
export function partsOf({
  compacted,
  log,
  state,
}: Pick<ReplicaContext, "compacted" | "log" | "state">): LogParts {
  return {
    logStartOffset: state.logStartOffset,
    start: { index: log.start.last.index, offset: log.logStartOffset },
    compacted: { index: compacted.upTo.index, logStartOffset: compacted.manifest?.logStartOffset },
    remote: state.remote?.segments,
  };
}
