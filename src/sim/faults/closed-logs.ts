import { FatalError } from "../../common/errors.ts";
import { randomInteger } from "../../common/ports.ts";
import type { TraceEvent } from "../../common/trace.ts";
import { namedLogPath } from "../../storage/disk/layout.ts";
import type { SimHost } from "../cluster/host.ts";
import { DATA_DIRECTORY } from "../cluster/sim-log.ts";
import type { Watcher } from "../cluster/simulation.ts";
import { FaultInjection, type Nemesis } from "./nemesis.ts";
import { hasBackupIn } from "./operator-backup.ts";

/** A node runs for up to this long with a closed log before the operator acts. */
const UNNOTICED_MS = 3000;

/** After these faults the disk counts as lost anyway, so the operator may give up its copy. */
const LOSSES: readonly string[] = ["lost-hard-state", "lost-log", "lost-unseen-log", "older-log"];

/**
 * Acts as the operator of a node that has closed a log because of a random fault, so that a run
 * ends with equal logs. A log that was closed for another reason stays closed.
 */
export function attendClosedLogs(nemesis: Nemesis): void {
  const { simulation } = nemesis;
  const watcher: Watcher = {
    traced: (event, host) => {
      const step = event.event === "log.closed" ? stepFor(nemesis, event, host) : undefined;
      if (step === undefined) return;
      const injection = new FaultInjection(nemesis, "closed-log", simulation.fork());
      const { process } = host;
      const end = injection.begin({ hinders: true });
      const delayMs = nemesis.stopped ? 1 : randomInteger(injection.random, 1, UNNOTICED_MS);
      simulation.time.plan(delayMs, () => {
        if (process.alive) step(injection);
        end();
      });
    },
  };
  for (const log of simulation.namedLogs.values()) log.watchers.push(watcher);
  simulation.watchers.push({ logCreated: (log) => void log.watchers.push(watcher) });
}

function stepFor(
  { faults, simulation }: Nemesis,
  { facts, logId = "" }: TraceEvent,
  host: SimHost,
): ((injection: FaultInjection) => void) | undefined {
  const directory = namedLogPath(DATA_DIRECTORY, logId);
  const reason = String(facts["reason"]);
  // A node is started again after a failed read, and stays down if its files are corrupt.
  if (facts["kind"] === "io") return () => simulation.halt(host, new FatalError("io", reason));
  const isLost = faults.some(
    ({ kind, wipedLog }) =>
      LOSSES.includes(kind) && wipedLog?.nodeId === host.nodeId && wipedLog.logId === logId,
  );
  if (isLost)
    return (injection) => {
      injection.endProcess(host, "kill");
      host.disk.removeDirectory(directory);
      simulation.record("directory of a closed log moved away", host, { logId });
      simulation.start(host);
    };
  if (!hasBackupIn(host, directory)) return undefined;
  return () => simulation.halt(host, new FatalError("corruption", reason));
}
