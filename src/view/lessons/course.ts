import type { SandboxAction } from "../../sim/sandbox/scenario.ts";
import type { SceneHistory } from "../history.ts";
import { EXACTLY_ONCE, READER } from "./clients.ts";
import { LOOKUP, RECOVERY } from "./files.ts";
import {
  KILL_THE_LEADER,
  SLOW_IS_NOT_DEAD,
  SPLIT_VOTE,
  TWO_OF_THREE,
  UNHEARD_LEADER,
  WHO_LEADS,
} from "./leaders.ts";
import type { Lesson, LessonAction } from "./lesson.ts";
import { Moment } from "../moment.ts";
import {
  COMPACTION,
  ONE_BIT,
  POWER_CUT,
  RETENTION,
  SEGMENTS,
  SNAPSHOT,
  WAY_OF_AN_ENTRY,
} from "./log.ts";
import { FIGURE_8, LOG_MATCHING, MEMBERSHIP } from "./replication.ts";

/** All lessons. Each one uses only words that an earlier one has explained. */
export const COURSE: readonly Lesson[] = [
  WHO_LEADS,
  WAY_OF_AN_ENTRY,
  KILL_THE_LEADER,
  TWO_OF_THREE,
  UNHEARD_LEADER,
  LOG_MATCHING,
  SLOW_IS_NOT_DEAD,
  SPLIT_VOTE,
  FIGURE_8,
  POWER_CUT,
  READER,
  EXACTLY_ONCE,
  MEMBERSHIP,
  SEGMENTS,
  LOOKUP,
  RECOVERY,
  RETENTION,
  SNAPSHOT,
  COMPACTION,
  ONE_BIT,
];

/** The history is judged at this interval, whatever the speed at which it is shown. */
const JUDGED_EVERY_MS = 5;

/**
 * Judges what a learner has done in one lesson. The verdict depends on the recorded history alone,
 * so a link to a run shows the same steps done as the page on which they were done.
 */
export class LessonRun {
  readonly lesson: Lesson;
  readonly #history: SceneHistory;
  readonly #startMs: number;
  /** The time at which each finished step was done. */
  #doneMs: number[] = [];
  /** The last moment that was judged. */
  #judgedMs: number;
  #forks: number;

  constructor(lesson: Lesson, history: SceneHistory, startMs = lesson.startMs) {
    this.lesson = lesson;
    this.#history = history;
    this.#startMs = startMs;
    this.#judgedMs = startMs;
    this.#forks = history.forksMs.length;
  }

  /** The number of steps that are done, which is also the index of the current step. */
  get stepsDone(): number {
    return this.#doneMs.length;
  }

  get isFinished(): boolean {
    return this.stepsDone === this.lesson.steps.length;
  }

  /** Judges the new part of the history, up to `untilMs`. Returns whether another step is done. */
  judge(untilMs: number): boolean {
    this.#undoForked();
    const before = this.stepsDone;
    const lastMs = Math.min(untilMs, this.#history.endMs) - JUDGED_EVERY_MS;
    for (const step of this.lesson.steps.slice(before)) {
      const isDone = step.watch(new Moment(this.#history, this.#doneMs.at(-1) ?? this.#startMs));
      do {
        if (this.#judgedMs >= lastMs) return this.stepsDone > before;
        this.#judgedMs += JUDGED_EVERY_MS;
      } while (!isDone(new Moment(this.#history, this.#judgedMs)));
      this.#doneMs.push(this.#judgedMs);
    }
    return this.stepsDone > before;
  }

  /** Returns the actions that solve the current step in the sandbox. */
  solutionAt(nowMs: number): readonly SandboxAction[] {
    const now = new Moment(this.#history, nowMs);
    const actions = this.lesson.steps[this.stepsDone]?.solution ?? [];
    return actions.flatMap((action) =>
      nodesFor(action.node, now).map((node) => ({ ...action, atMs: nowMs, node })),
    );
  }

  /** Shell commands that solve the current step on real processes. */
  commandsAt(nowMs: number): readonly string[] {
    const now = new Moment(this.#history, nowMs);
    const commands = this.lesson.steps[this.stepsDone]?.commands ?? [];
    return commands.map((command) =>
      command.replace(/FOLLOWERS?|STOPPED/, (word) => nodesFor(word.toLowerCase(), now).join(" ")),
    );
  }

  /** Undoes the steps that were done after the moment to which the learner has gone back. */
  #undoForked(): void {
    const { forksMs } = this.#history;
    if (forksMs.length === this.#forks) return;
    const forkMs = Math.min(...forksMs.slice(this.#forks));
    this.#forks = forksMs.length;
    if (forkMs >= this.#judgedMs) return;
    this.#doneMs = this.#doneMs.filter((doneMs) => doneMs <= forkMs);
    this.#judgedMs = this.#doneMs.at(-1) ?? this.#startMs;
  }
}

/**
 * Returns the nodes that a word such as `follower` means. An action without a node gets
 * `[undefined]`.
 */
function nodesFor(word: LessonAction["node"], now: Moment): readonly (string | undefined)[] {
  const { leader, followers, stopped } = now;
  if (word === "leader") return leader === undefined ? [] : [leader];
  if (word === "followers") return followers;
  if (word === "follower") return followers.slice(0, 1);
  if (word === "stopped") return stopped.slice(0, 1);
  if (word === "paused") return now.nodes.filter((node) => now.of(node).process === "paused");
  return [word];
}
