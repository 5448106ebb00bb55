import { existsSync, readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { Sandbox } from "../../src/sim/sandbox.ts";
import type { SandboxAction } from "../../src/sim/scenario.ts";
import { SceneHistory } from "../../src/view/history.ts";
import { COURSE, LessonRun } from "../../src/view/lessons/course.ts";
import type { Lesson } from "../../src/view/lessons/lesson.ts";

/** A page looks at every frame; simulated seconds are long enough for this. */
const LOOK_EVERY_MS = 40;
/** A learner reads before he does something. Meanwhile no step that needs him may come true. */
const READING_MS = 3000;
const APPEND_AGAIN_MS = 700;
const STEP_MS_MAX = 25_000;

const EXERCISES = 6;

function lessonNamed(id: string): Lesson {
  const lesson = COURSE.find((one) => one.id === id);
  if (lesson === undefined) throw new Error(`there is no lesson ${id}`);
  return lesson;
}

/** A learner in front of the sandbox. */
class Learner {
  readonly history = new SceneHistory();
  readonly run: LessonRun;
  readonly sandbox: Sandbox;

  constructor(lesson: Lesson) {
    this.sandbox = new Sandbox(lesson.scenario, (record) => this.history.add(record));
    this.run = new LessonRun(lesson, this.history);
  }

  async begin(): Promise<void> {
    await this.sandbox.runTo(this.run.lesson.startMs);
    this.run.look(this.sandbox.nowMs);
  }

  do(actions: readonly Omit<SandboxAction, "atMs">[]): void {
    for (const action of actions) this.sandbox.act({ ...action, atMs: this.sandbox.nowMs + 1 });
  }

  /** Looks on until the current step comes true; returns whether it did. */
  async watch(forMs: number, again?: () => void): Promise<boolean> {
    const endMs = this.sandbox.nowMs + forMs;
    let againMs = this.sandbox.nowMs + APPEND_AGAIN_MS;
    while (this.sandbox.nowMs < endMs) {
      await this.sandbox.runTo(this.sandbox.nowMs + LOOK_EVERY_MS);
      if (this.run.look(this.sandbox.nowMs)) return true;
      if (this.sandbox.nowMs < againMs) continue;
      againMs += APPEND_AGAIN_MS;
      again?.();
    }
    return false;
  }
}

describe("lessons", () => {
  it.each(COURSE.map((lesson) => [lesson.id, lesson] as const))(
    "let a learner finish %s, and tick no step before it is done",
    async (_id, lesson) => {
      const learner = new Learner(lesson);
      await learner.begin();
      const { run, sandbox } = learner;
      for (const [number, { text, solution }] of lesson.steps.entries()) {
        expect(run.stepsDone, text).toBe(number);
        if (solution.length > 0)
          expect(await learner.watch(READING_MS), `"${text}" comes true by itself`).toBe(false);
        const solve = (): void => learner.do(run.solutionAt(sandbox.nowMs));
        solve();
        const isAppend = solution.every(({ verb }) => verb === "append");
        expect(await learner.watch(STEP_MS_MAX, isAppend ? solve : undefined), text).toBe(true);
      }
      expect(run.isFinished).toBe(true);
    },
  );

  it.each([
    ["kill", "kills a follower", [{ verb: "kill", node: "n1" }]],
    ["majority", "kills only one node", [{ verb: "kill", node: "n1" }]],
    ["partition", "isolates a follower", [{ verb: "isolate", node: "n1" }, { verb: "append" }]],
    ["pause", "pauses a follower", [{ verb: "pause", node: "n1" }]],
    ["power", "only kills a node", [{ verb: "kill", node: "n1" }]],
    ["reader", "isolates a node without a reader", [{ verb: "isolate", node: "n1" }]],
    ["once", "kills a follower", [{ verb: "kill", node: "n3" }]],
    ["snapshot", "kills the leader", [{ verb: "kill", node: "leader" }]],
  ] as const)("do not tick a step of %s when the learner %s", async (id, _what, actions) => {
    const learner = new Learner(lessonNamed(id));
    await learner.begin();
    learner.do(actions);
    expect(await learner.watch(READING_MS)).toBe(false);
  });

  it("need one press on Append, although nobody has asked yet which node leads", async () => {
    const learner = new Learner(lessonNamed("entry"));
    await learner.begin();
    learner.do([{ verb: "append" }]);
    expect(await learner.watch(READING_MS)).toBe(true);
  });

  it("undo a step when the learner goes back before it and does something else", async () => {
    const learner = new Learner(lessonNamed("kill"));
    await learner.begin();
    const { run, history, sandbox } = learner;
    const beforeMs = sandbox.nowMs;
    learner.do(run.solutionAt(beforeMs));
    expect(await learner.watch(STEP_MS_MAX)).toBe(true);
    // To look at the past changes nothing.
    run.look(beforeMs);
    expect(run.stepsDone).toBe(1);
    history.forkAt(beforeMs);
    run.look(beforeMs);
    expect(run.stepsDone).toBe(0);
  });

  it("see what was done before the first look", async () => {
    const { run, history, sandbox } = new Learner(lessonNamed("kill"));
    const { lesson } = run;
    sandbox.act({ atMs: lesson.startMs + 1, verb: "kill", node: "leader" });
    await sandbox.runTo(lesson.startMs + LOOK_EVERY_MS);
    expect(new LessonRun(lesson, history, lesson.startMs).look(sandbox.nowMs)).toBe(true);
  });

  it("name files that exist, and questions with a right answer", () => {
    for (const { id, question, sources, scenario, startMs } of COURSE) {
      for (const { file } of sources) expect(existsSync(file), `${id}: ${file}`).toBe(true);
      expect(question.choices[question.answer], id).toBeDefined();
      expect(
        scenario.actions.every(({ atMs }) => atMs > startMs),
        id,
      ).toBe(true);
    }
    expect(new Set(COURSE.map(({ id }) => id)).size).toBe(COURSE.length);
  });
});

describe("docs/guide/teaching.md", () => {
  const text = readFileSync("docs/guide/teaching.md", "utf8");

  it("has every lesson, in its order and with its length", () => {
    const rows = [...text.matchAll(/^\| `(\w+)` \| (\d+) \|/gm)];
    expect(rows.map(([, id, minutes]) => `${id} ${minutes}`)).toEqual(
      COURSE.map(({ id, minutes }) => `${id} ${minutes}`),
    );
  });

  it("has exercises that fit the source", () => {
    const rows = [...text.matchAll(/^\| \d `\w+` \| `([^`]+)` \| `([^`]+)` \|/gm)];
    expect(rows).toHaveLength(EXERCISES);
    for (const [, file = "", line = ""] of rows)
      expect(readFileSync(file, "utf8").split(line), `${file}: ${line}`).toHaveLength(2);
  });
});
