import type { SandboxVerb, Scenario } from "../../sim/sandbox/scenario.ts";
import type { Moment } from "../moment.ts";

/** One lesson of the course. Its checks read the scene alone, so they work for every source. */
export interface Lesson {
  /** Its name on the command line and in links. */
  readonly id: string;
  readonly title: string;
  /** How long a beginner needs for it. */
  readonly minutes: number;
  /** What the learner must know first, and what this lesson is about. */
  readonly text: string;
  /** What to look at on the page. */
  readonly watchFor: readonly string[];
  /** To answer before the first step. */
  readonly question: Question;
  /** What of this is Raft, by the paper or the thesis. Shown when the lesson is finished. */
  readonly raft: string;
  /** What of this is Balsa's own choice. */
  readonly balsa: string;
  readonly steps: readonly LessonStep[];
  /** The simulated nodes that it begins with. */
  readonly scenario: Scenario;
  /** When it begins, in simulated time. */
  readonly startMs: number;
  /** How fast the page plays it at first; absent: as fast as what happens allows. */
  readonly speed?: "1/50" | undefined;
  /** Whether it can be done with real processes, too. */
  readonly onRealNodes: boolean;
  readonly sources: readonly LessonSource[];
}

export interface Question {
  readonly text: string;
  readonly choices: readonly string[];
  /** The right choice, counted from 0. */
  readonly answer: number;
  /** To show when the lesson is finished. */
  readonly why: string;
}

/** The file that decides what the learner sees, and the section of the Raft paper about it. */
export interface LessonSource {
  readonly file: string;
  readonly section?: string | undefined;
}

export interface LessonStep {
  /** What to do, or what to wait for. */
  readonly text: string;
  /** Where to click on the page, and what to do if the step does not come true. */
  readonly hint: string;
  /**
   * The same for real processes: shell commands for another terminal. `FOLLOWER`, `FOLLOWERS` and
   * `STOPPED` stand for names of nodes.
   */
  readonly commands?: readonly string[] | undefined;
  /** What a learner does in the sandbox; empty: it is enough to wait. */
  readonly solution: readonly LessonAction[];
  /**
   * Called when the step begins. The result says whether the step is done at a later moment. It
   * keeps no state, so a recorded run is judged as it was while it ran.
   */
  readonly watch: (begin: Moment) => (now: Moment) => boolean;
}

export interface LessonAction {
  readonly verb: SandboxVerb;
  /**
   * `leader`, `follower`, `paused`, `stopped`: one such node; `followers`: all of them; else the
   * name of a node.
   */
  readonly node?: string | undefined;
  readonly value?: string | undefined;
}
