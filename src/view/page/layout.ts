import type { SegmentPicture } from "../../common/scene.ts";
import type { NodeView } from "../history.ts";
import type { Moment } from "../moment.ts";
import type { Pen } from "./pen.ts";

/** Below this width the page is that of a phone. */
const SMALL_PX = 560;
/** Beside the details, the circles leave more room to the logs. */
const NARROW_PX = 800;
/** Five lanes on a laptop are lower than this, and everything moves together. */
const LOW_PX = 130;

/** Where things are on the stage: a lane for each node, and the same x for an entry in all. */
export interface Layout {
  readonly isSmall: boolean;
  readonly laneHeight: number;
  readonly badgeX: number;
  readonly badgeRadius: number;
  /** The logs begin and end here. */
  readonly logLeft: number;
  readonly logRight: number;
  readonly cellWidth: number;
  readonly cellHeight: number;
  /** From the top of a lane to its cells. */
  readonly cellY: number;
  /** From the cells up to the labels of segments, and down to the first and second cursor. */
  readonly labelGap: number;
  readonly cursorGaps: readonly [number, number];
}

export interface Lane {
  readonly node: string;
  readonly view: NodeView;
  /** Absent: it is no member. */
  readonly membership: "voter" | "learner" | undefined;
  readonly isCutOff: boolean;
  readonly top: number;
  readonly badgeY: number;
  readonly cellY: number;
}

export function layoutOf({ width, height }: Pen, nodes: number): Layout {
  const isSmall = width < SMALL_PX;
  const laneHeight = height / Math.max(1, nodes);
  const isLow = laneHeight < LOW_PX;
  const cellHeight = isLow ? 22 : isSmall ? 24 : 32;
  return {
    isSmall,
    laneHeight,
    badgeX: width < NARROW_PX ? 52 : 72,
    badgeRadius: isSmall || isLow ? 21 : width < NARROW_PX ? 26 : 29,
    logLeft: width < NARROW_PX ? 94 : 148,
    logRight: width - 16,
    cellWidth: isSmall ? 13 : 23,
    cellHeight,
    // On a phone the title and the buttons of a lane take two lines.
    cellY: laneHeight / 2 - (isSmall && !isLow ? 2 : 6),
    labelGap: isLow ? 11 : 15,
    cursorGaps: isLow ? [14, 27] : isSmall ? [17, 32] : [19, 36],
  };
}

export function laneOf(
  moment: Moment,
  node: string,
  cut: ReadonlySet<string>,
  { laneHeight, cellY }: Layout,
  at: number,
): Lane {
  const others = moment.nodes.filter((other) => other !== node);
  const isCut = (other: string) => cut.has(`${node}>${other}`) && cut.has(`${other}>${node}`);
  const top = at * laneHeight;
  return {
    node,
    view: moment.of(node),
    membership: moment.membershipOf(node),
    isCutOff: others.length > 0 && others.every(isCut),
    top,
    badgeY: top + laneHeight / 2 + 4,
    cellY: top + cellY,
  };
}

/** The last segment reaches to the last entry, which is often newer than its picture. */
export function segmentsOf({ segments = [], lastIndex = 0 }: NodeView): readonly SegmentPicture[] {
  const last = segments.at(-1);
  if (last === undefined || last.state !== "active") return segments;
  return [
    ...segments.slice(0, -1),
    { ...last, lastIndex: Math.max(lastIndex, last.firstIndex - 1) },
  ];
}

/** The way of a message, from 0 to 1. Between lanes that are not neighbours it is an arc. */
export function wayBetween(
  { badgeX, badgeRadius, laneHeight }: Layout,
  from: Lane,
  to: Lane,
  aside = 0,
): (share: number) => readonly [x: number, y: number] {
  const down = Math.sign(to.badgeY - from.badgeY);
  const lanesApart = Math.round(Math.abs(to.top - from.top) / laneHeight);
  const isFar = lanesApart > 1;
  const gap = down * (badgeRadius + 5) * (isFar ? 0.55 : 1);
  const [start, end] = [from.badgeY + gap, to.badgeY - gap];
  const x = isFar ? badgeX - badgeRadius * 0.98 : badgeX;
  // A quarter of the bulge is how far the arc reaches: it must not leave the stage.
  const bulge = isFar ? Math.max(-badgeRadius * (2.4 + 0.6 * lanesApart), 4 * (16 - x)) : 0;
  return (share) => [x + aside + bulge * share * (1 - share), start + (end - start) * share];
}

export function termOf({ terms = [] }: NodeView, index: number): number {
  return terms.findLast(([first]) => first <= index)?.[1] ?? 0;
}

/** How far an entry is on this node. */
export function stageText(view: NodeView, index: number): string {
  if (view.firstFaulty === index) return "Corrupt here: its checksum does not match.";
  if (index > (view.durableIndex ?? 0)) return "Received, not yet synced.";
  if (index > (view.commitIndex ?? 0))
    return "Synced on this disk. This node does not know that it is committed.";
  return "Committed: it stays.";
}

export function isDown({ process }: NodeView): boolean {
  return process !== "up" && process !== "paused";
}

export function badgeText({ process, term = 0 }: NodeView): string {
  if (process !== "up") return process ?? "";
  return term > 0 ? `term ${term}` : "new";
}

/** What a node does, in words that follow its name. */
export function stateText({
  view,
  isCutOff,
  membership,
}: Pick<Lane, "view" | "isCutOff" | "membership">): string {
  const { process, role, term, ready, leaderId } = view;
  if (membership === undefined && process !== undefined) return "is no member";
  if (process === "halted") return "has stopped by itself";
  if (process === "paused") return "is paused";
  if (process === "starting") return "starts";
  if (process === "unreachable") return "does not answer";
  if (process !== "up") return "is down";
  const follows = membership === "learner" ? "learns from" : "follows";
  const words = {
    leader: `leads term ${term}${ready === false ? ", and accepts no appends yet" : ""}`,
    follower: leaderId === undefined ? "knows no leader" : `${follows} ${leaderId}`,
    preCandidate: "asks who would vote for it",
    candidate: `is a candidate in term ${term}`,
    learner: leaderId === undefined ? "is a learner" : `learns from ${leaderId}, without a vote`,
    nonVoter: "does not vote: its disk is not the one the cluster knows",
    waiting: "looks for the others",
  };
  const text = role === undefined ? "starts" : words[role];
  return isCutOff ? `${text}, and reaches nobody` : text;
}
