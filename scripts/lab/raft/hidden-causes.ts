// The guilty message often changes nothing that the judge can see: a vote is counted, or a
// `matchIndex` rises. Such a message is found by calling its receiver again without it.
import { CALL_TIMEOUT_MS, endsWithin, hasComputedSince } from "../student-code.ts";
import type { Program } from "./program.ts";
import type { Host, RaftNode, Saved } from "./starter.ts";
import type { Life, Turn } from "./turn.ts";

/** The search is limited by calls and not by time, so every machine tells the same story. */
const MAX_CALLS_PER_LIFE = 20_000;
/** A longer life only repeats itself, or floods the network. The cause is at its beginning. */
const MAX_TURNS = 2000;
const MAX_SUSPECTS = 6;

/**
 * Returns the messages that have no step in the story, but without which their receiver would act
 * differently later. If the search ends early, it adds the last few of the rest that are suspect.
 */
export function hiddenCauses(
  program: Program,
  whole: Life,
  isSuspect: (turn: Turn) => boolean,
): Turn[] {
  const life = { ...whole, turns: whole.turns.slice(0, MAX_TURNS) };
  const silent = life.turns.filter(({ packet, hasSteps }) => packet !== undefined && !hasSteps);
  const original = new Map<Turn, string>();
  let calls = 0;
  const isSameWithout = (skipped: ReadonlySet<Turn>): boolean => {
    const isSame = withinTime(() => {
      for (const [turn, acts] of replay(program, life, skipped)) {
        calls++;
        if (!original.has(turn)) original.set(turn, acts);
        if (original.get(turn) !== acts) return false;
      }
      return true;
    });
    if (isSame === undefined) calls = Infinity;
    return isSame === true;
  };
  let needless = new Set<Turn>();
  let undecided: readonly Turn[] = [];
  const neededOf = (turns: readonly Turn[]): Turn[] => {
    if (calls > MAX_CALLS_PER_LIFE) {
      undecided = [...turns, ...undecided];
      return [];
    }
    const skipped = new Set([...needless, ...turns]);
    if (isSameWithout(skipped)) {
      needless = skipped;
      return [];
    }
    if (turns.length === 1) return [...turns];
    // The later half goes first, so of several messages with the same effect the first one stays.
    const later = neededOf(turns.slice(turns.length >> 1));
    return [...neededOf(turns.slice(0, turns.length >> 1)), ...later];
  };
  if (silent.length === 0) return [];
  isSameWithout(needless);
  const needed = neededOf(silent);
  return [...needed, ...undecided.filter(isSuspect).slice(-MAX_SUSPECTS)];
}

/** Makes the calls of a life again on a node of its own, and yields what it does in each. */
function* replay(
  program: Program,
  { id, peers, disk, turns }: Life,
  skipped: ReadonlySet<Turn>,
): Generator<readonly [turn: Turn, acts: string]> {
  let acts = "";
  let randoms: number[] = [];
  const note = (...values: unknown[]): void => void (acts += JSON.stringify(values));
  const host: Host = {
    send: note,
    apply: note,
    restore: note,
    save: note,
    setTimer: () => undefined,
    random: () => randoms.shift() ?? 0.5,
  };
  const start = { id, peers: [...peers], saved: JSON.parse(disk) as Saved | null, host };
  let node: RaftNode | undefined;
  for (const turn of turns) {
    if (skipped.has(turn)) continue;
    acts = "";
    randoms = [...turn.randoms];
    try {
      node ??= program.createNode(start, () => undefined);
      turn.invoke(node);
      note(node.status());
    } catch {
      // An exception is an act like any other, and the judge has reported the original one.
      note("throws");
    }
    yield [turn, acts];
  }
}

/** Returns undefined if the work does not end. A node may loop for ever when it lacks a message. */
function withinTime(work: () => boolean): boolean | undefined {
  for (;;) {
    const cpuBefore = process.cpuUsage();
    let result = false;
    if (endsWithin(CALL_TIMEOUT_MS, () => void (result = work()))) return result;
    if (hasComputedSince(cpuBefore)) return undefined;
  }
}
