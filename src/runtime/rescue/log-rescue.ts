import { type NodeId, Term } from "../../common/brand.ts";
import { hasMajority } from "../../common/membership.ts";
import type { Control } from "../../statemachine/control.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { SKIPPED_TERMS } from "../../storage/disk/hard-state.ts";
import type { Voter } from "../../storage/types.ts";
import {
  type LogPlace,
  type OpenedLog,
  openLog,
  openOnOverlay,
  type RescuePorts,
} from "./opened-log.ts";
import { repairEntries, type RepairedLog, type RescuedLog } from "./renew-log.ts";
import {
  compare,
  isUsable,
  type Survivor,
  type Trial,
  type UsableSurvivor,
  whyBetter,
} from "./survivors.ts";

/** The copy with which a log goes on. */
export interface LogChoice {
  /** All copies. */
  readonly survivors: readonly Survivor[];
  readonly best: UsableSurvivor;
  /** Why it is the best one. */
  readonly why: string;
  readonly log: RescuedLog;
}

/** The rescue of one log, from all copies that are left of it. */
export class LogRescue {
  readonly choice: LogChoice;
  /** Where the best copy was found. */
  readonly place: LogPlace;
  /** After the last entry that stays. */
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
   * Chooses the copy that would win an election; of equal ones, that with less corruption, then the
   * first. Writes nothing.
   * @returns absent: no copy can be used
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
      const repaired = await repairFromCopies(ports, others, opened, best);
      const survivors = trials.map(({ survivor }) => survivor);
      const why = whyBetter(best, rest[0]?.survivor);
      const choice = { survivors, best, why, log: repaired.result };
      return new LogRescue(ports, choice, [place, ...others], repaired);
    } finally {
      await opened.data.close();
    }
  }

  /** Voters that could elect a leader of this log; absent: there are too few. */
  get majority(): readonly NodeId[] | undefined {
    const { best, survivors } = this.choice;
    const { members } = best.log;
    const able = survivors.filter(({ log, note }) => log !== undefined && note === undefined);
    const names = new Set(able.map(({ nodeId }) => nodeId));
    if (!hasMajority(members, (voter) => names.has(voter))) return undefined;
    return [...names].filter((nodeId) => members.voters.includes(nodeId));
  }

  /** One of the other copies has got another path. */
  moved(from: string, to: string): void {
    this.#others = this.#others.map((one) => (one.path === from ? { ...one, path: to } : one));
  }

  /**
   * Carries out the plan on the best copy, which is at `place` now, except for its identity.
   * @param controlsFor the entries that come before the last one
   * @returns the node whose disk has it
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
      await data.hardState.beginCluster(term);
      const { clusterVersion } = data.disks.current;
      await data.disks.save({ clusterVersion, marks: new Map(), before: new Map() });
      return { nodeId, diskId };
    } finally {
      await opened.data.close();
    }
  }
}

/** The other copies are open only while they are needed: there may be a hundred logs. */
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
