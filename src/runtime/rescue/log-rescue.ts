import { type NodeId, Term } from "../../common/brand.ts";
import { hasMajority } from "../../common/membership.ts";
import type { Control } from "../../statemachine/control.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { SKIPPED_TERMS } from "../../storage/disk/hard-state.ts";
import type { Voter } from "../../storage/types.ts";
import {
  type LogPlace,
  makeWhole,
  type OpenedLog,
  openLog,
  openOnOverlay,
  type RescuePorts,
} from "./opened-log.ts";
import {
  repairEntries,
  type RepairedLog,
  requireCompactedLog,
  type RescuedLog,
} from "./renew-log.ts";
import {
  compare,
  isUsable,
  type Survivor,
  type Trial,
  type UsableSurvivor,
  whyBetter,
} from "./survivors.ts";

/** The choice of the copy from which a log continues. */
export interface LogChoice {
  /** All copies of the log, including the best one. */
  readonly survivors: readonly Survivor[];
  readonly best: UsableSurvivor;
  /** The reason why `best` was chosen, for the operator. */
  readonly why: string;
  readonly log: RescuedLog;
}

/** Rescues one log from its surviving copies. */
export class LogRescue {
  readonly choice: LogChoice;
  /** The directory in which the best copy was found. */
  readonly place: LogPlace;
  /** The state of the log after the last entry that is kept. */
  readonly state: LogState;
  readonly #ports: RescuePorts;
  /** The other usable copies. */
  #others: readonly LogPlace[];

  private constructor(
    ports: RescuePorts,
    choice: LogChoice,
    [place, ...others]: readonly [LogPlace, ...LogPlace[]],
    { state }: RepairedLog,
  ) {
    this.#ports = ports;
    this.choice = choice;
    this.place = place;
    this.#others = others;
    this.state = state;
  }

  /**
   * Chooses the copy that would win an election. A tie goes to the copy with less corruption, and
   * then to the first one. Writes nothing.
   * @returns undefined if no copy can be used
   */
  static async plan(ports: RescuePorts, trials: readonly Trial[]): Promise<LogRescue | undefined> {
    const usable = trials.flatMap(({ place, survivor }) =>
      isUsable(survivor) ? [{ place, survivor }] : [],
    );
    usable.sort((one, other) => compare(other.survivor.log, one.survivor.log));
    const [first, ...rest] = usable;
    if (first === undefined) return undefined;
    const { place, survivor: best } = first;
    const others = rest.map((one) => one.place);
    const opened = await openOnOverlay(ports, place);
    try {
      // Require intact compacted files only for the default log. A node cannot run without that
      // log, but it can run without any of the others.
      if (place.identity.log === undefined) await requireCompactedLog(opened);
      const repaired = await repairFromCopies(ports, others, opened, best);
      const survivors = trials.map(({ survivor }) => survivor);
      const why = whyBetter(best, rest[0]?.survivor);
      const choice = { survivors, best, why, log: repaired.result };
      return new LogRescue(ports, choice, [place, ...others], repaired);
    } finally {
      await opened.data.close();
    }
  }

  /** The surviving voters, if they are enough to elect a leader of this log, or else undefined. */
  get majority(): readonly NodeId[] | undefined {
    const { best, survivors } = this.choice;
    const { members } = best.log;
    const able = survivors.filter(({ log, note }) => log !== undefined && note === undefined);
    const names = new Set(able.map(({ nodeId }) => nodeId));
    if (!hasMajority(members, (voter) => names.has(voter))) return undefined;
    return [...names].filter((nodeId) => members.voters.includes(nodeId));
  }

  /**
   * Moves the directory at `from` with `rename`, which returns the new path. If it is one of the
   * other copies, it first takes its entries from the journal, which the next start deletes.
   */
  async move(from: string, rename: () => Promise<string>): Promise<void> {
    for (const place of this.#others) if (place.path === from) await makeWhole(this.#ports, place);
    const to = await rename();
    this.#others = this.#others.map((one) => (one.path === from ? { ...one, path: to } : one));
  }

  /**
   * Carries out the plan on the best copy, which has been put at `place`. The caller writes the new
   * identity afterwards.
   * @param controlsFor returns the control entries to append before the final membership entry
   * @returns the node whose disk holds the copy
   */
  async renew(
    place: LogPlace,
    controlsFor: (node: Voter) => Promise<readonly Control[]>,
  ): Promise<Voter> {
    const { best, survivors } = this.choice;
    const term = Term(
      Math.max(...survivors.map(({ log }) => log?.currentTerm ?? 0)) + SKIPPED_TERMS,
    );
    const opened = await openLog(this.#ports, place);
    try {
      const { nodeId, diskId } = opened.data.identity.current;
      const controls = await controlsFor({ nodeId, diskId });
      const repaired = await repairFromCopies(this.#ports, this.#others, opened, best);
      repaired.end(term, nodeId, controls);
      const { data, events, log } = opened;
      await log.close();
      if (events.failure !== undefined) throw events.failure;
      // The default log is the last to be renewed, so no log needs the journal any more.
      await data.hardState.update({ journalId: undefined });
      await data.hardState.beginCluster(term);
      const { clusterVersion } = data.disks.current;
      await data.disks.save({ clusterVersion, marks: new Map(), before: new Map() });
      return { nodeId, diskId };
    } finally {
      await opened.data.close();
    }
  }
}

/**
 * Repairs the corrupt entries of the best copy. The other copies are open only during the repair,
 * because there may be a hundred logs.
 */
async function repairFromCopies(
  ports: RescuePorts,
  others: readonly LogPlace[],
  opened: OpenedLog,
  { log: { corrupt } }: UsableSurvivor,
): Promise<RepairedLog> {
  const beside: OpenedLog[] = [];
  try {
    if (corrupt.length > 0)
      for (const place of others) beside.push(await openOnOverlay(ports, place));
    return await repairEntries(
      opened,
      corrupt,
      beside.map(({ log }) => log),
    );
  } finally {
    for (const { data } of beside) await data.close();
  }
}
