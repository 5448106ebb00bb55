import { existsSync, readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { COURSE } from "../../src/view/lessons/course.ts";

describe("lessons", () => {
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

describe("the controls of a lesson", () => {
  const BUTTONS = {
    append: /\bClick Append|Append makes/,
    add: /Add a node/,
    kill: /(?<!not )\bKill in/,
    pause: /Click Pause/,
    isolate: /Click Isolate/,
    "power-loss": /Cut power/,
    more: /Click More/,
    records: /[Oo]pen Records/,
    segments: /Segments says/,
    find: /Open Find/,
    recovery: /Open Recovery/,
    settings: /(Open|[Ii]n) Settings/,
  };

  it("include each button that its hints name", () => {
    for (const { id, controls, steps, watchFor } of COURSE) {
      const text = [...steps.map(({ hint }) => hint), ...watchFor].join(" ");
      const named = Object.entries(BUTTONS).filter(([, words]) => words.test(text));
      expect(controls, id).toEqual(expect.arrayContaining(named.map(([control]) => control)));
    }
  });
});

describe("the teacher's page", () => {
  it("plans every lesson, in the order of the course", () => {
    const text = readFileSync("docs/guide/teaching.md", "utf8");
    const rows = [...text.matchAll(/^\| \d+ \| `(\w+)` \| (\d+) \|/gm)];
    expect(rows.map(([, id, minutes]) => `${id} ${minutes}`)).toEqual(
      COURSE.map(({ id, minutes }) => `${id} ${minutes}`),
    );
  });
});
