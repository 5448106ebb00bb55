import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import type { Theme } from "../../../src/view/page/pen.ts";
import { Stage } from "../../../src/view/page/stage.ts";
import { Learner, on } from "../support/learner.ts";

const TERM = "term";
const THEME: Theme = {
  ground: "ground",
  panel: "panel",
  line: "line",
  soft: "soft",
  ink: "ink",
  quiet: "quiet",
  bad: "bad",
  warning: "warning",
  good: "good",
  on: "on",
  terms: [TERM],
  noTerm: "noTerm",
};

interface Box {
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
  /** The last colour that covers the box completely. */
  fill?: string;
  isLifted?: boolean;
}

/** Stands in for the context of a canvas, and notes the boxes and the words that it gets. */
class Recorder {
  readonly boxes: Box[] = [];
  readonly words: { text: string; x: number; y: number }[] = [];
  font = "";
  fillStyle = "";
  globalAlpha = 1;
  shadowBlur = 0;
  #path: Box | undefined;

  beginPath(): void {
    this.#path = undefined;
  }

  roundRect(x: number, y: number, width: number, height: number): void {
    this.#path = { x, y, width, height };
    this.boxes.push(this.#path);
  }

  fill(): void {
    if (this.#path === undefined) return;
    if (this.globalAlpha === 1) this.#path.fill = this.fillStyle;
    if (this.shadowBlur > 0) this.#path.isLifted = true;
  }

  restore(): void {
    this.shadowBlur = 0;
  }

  fillText(text: string, x: number, y: number): void {
    this.words.push({ text, x, y });
  }

  measureText({ length }: string): { width: number } {
    return { width: 0.62 * length * Number(/([\d.]+)px/.exec(this.font)?.[1]) };
  }
}

/** Draws the stage of a lesson at `nowMs`. */
function drawn({ history, run }: Learner, nowMs: number, isPlaying = false) {
  const recorder = new Recorder();
  const context = new Proxy(recorder, {
    get(target, name): unknown {
      const value: unknown = Reflect.get(target, name) ?? (() => undefined);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
  const canvas = {
    getBoundingClientRect: () => ({ width: 947, height: 460 }),
    getContext: () => context,
  };

  const stage = new Stage(canvas);
  const { emphasis } = run.lesson;
  const scene = { history, nowMs, emphasis, isPlaying, isLive: false, selected: undefined };
  stage.draw(THEME, scene);

  const { boxes, words } = recorder;
  const { lanes, spots, layout = expect.unreachable() } = stage;
  return { boxes, words, lanes, spots, layout };
}

beforeAll(() => {
  vi.stubGlobal("devicePixelRatio", 1);
  vi.stubGlobal("innerWidth", 1280);
  vi.stubGlobal("innerHeight", 720);
});
afterAll(() => {
  vi.unstubAllGlobals();
});

describe("entries on their way to a follower", () => {
  /** Returns how the moving boxes look just after the first entries since `sinceMs` have left. */
  function looksOf(learner: Learner, sinceMs: number): readonly string[] {
    const { sentMs } =
      learner.history
        .messagesBetween(sinceMs, learner.history.endMs)
        .find((one) => one.entries !== undefined && one.sentMs >= sinceMs) ?? expect.unreachable();
    const { boxes, layout } = drawn(learner, sentMs + 1, true);

    const looks = boxes
      .filter(({ isLifted }) => isLifted)
      .map(({ height, fill }) => {
        const shape = height < layout.cellHeight ? "low" : "tall";
        return `${shape} ${fill === TERM ? "filled" : "hollow"}`;
      });
    return [...new Set(looks)].toSorted();
  }

  it("are low and hollow if they are a new leader's no-op", async () => {
    const learner = await Learner.begin("leader");
    await learner.solveUntil();

    expect(looksOf(learner, 0)).toEqual(["low hollow"]);
  });

  it("are tall and hollow if they are new records", async () => {
    const learner = await Learner.begin("entry");
    await learner.solveUntil();

    expect(looksOf(learner, learner.run.lesson.startMs)).toEqual(["tall hollow"]);
  });

  it("are filled if they were committed while the follower was away", async () => {
    const learner = await Learner.begin("entry");
    await learner.play([on("kill", "n1"), 100, on("append"), 500]);
    const startMs = learner.sandbox.nowMs;
    await learner.play([on("start", "n1"), 1000]);

    expect(looksOf(learner, startMs)).toEqual(["tall filled"]);
  });
});

describe("the entries after a corrupt one", () => {
  /** Returns a learner whose n1 has just found a flipped bit, and cannot repair it. */
  async function withCorruption(): Promise<Learner> {
    const learner = await Learner.begin("bit");
    await learner.play([on("flip-bit", "n1"), on("isolate", "n1"), 10]);
    const isFound = (): boolean => learner.history.at("n1", Infinity)?.firstFaulty !== undefined;
    while (!isFound()) await learner.wait(100);
    return learner;
  }

  it("stay filled", async () => {
    const learner = await withCorruption();

    const { boxes, lanes, layout } = drawn(learner, learner.sandbox.nowMs);

    const bars = boxes.filter(
      ({ y, height }) => y === lanes[0]?.cellY && height === layout.cellHeight,
    );
    expect(bars.filter(({ fill }) => fill !== TERM)).toMatchObject([{ fill: THEME.panel }]);
  });

  it("stay in the picture when the power is cut", async () => {
    const learner = await withCorruption();
    const { lastIndex } = learner.history.at("n1", Infinity) ?? {};

    await learner.play([on("power-loss", "n1"), 50]);

    expect(learner.history.at("n1", Infinity)).toMatchObject({ process: "down", lastIndex });
  });
});

describe("Do it for me, in the lesson on snapshots", () => {
  it("appends again if the follower was killed only after it had the first records", async () => {
    const learner = await Learner.begin("snapshot");
    await learner.play([on("append"), 120, on("kill", "n1")]);

    await learner.solveUntil();

    expect(learner.run.isFinished).toBe(true);
  });
});

describe("the lesson on snapshots, after three clicks", () => {
  let learner: Learner;
  beforeAll(async () => {
    learner = await Learner.begin("snapshot");
    await learner.play([on("kill", "n1"), 100, on("append"), 3000, on("start", "n1"), 2000]);
  });

  it("is finished", () => {
    expect(learner.run.isFinished).toBe(true);
  });

  it("shows in each row a small snapshot, a gap, and the log", () => {
    const { boxes, words, lanes, layout } = drawn(learner, learner.run.stepBeganMs + 1);

    for (const { cellY, top, view } of lanes) {
      const [snapshot = expect.unreachable(), ...rest] = boxes
        .filter(({ y, fill }) => y === cellY && (fill === THEME.quiet || fill === TERM))
        .toSorted((a, b) => a.x - b.x);
      const logLeft = Math.min(...rest.map(({ x }) => x));
      const labels = words.filter(({ y }) => y > top && y < cellY).map(({ text }) => text);

      expect(snapshot.width).toBeLessThanOrEqual(layout.snapshotWidth);
      expect(logLeft - snapshot.x - snapshot.width).toBeGreaterThan(100);
      expect(labels).toContain(`#1–#${(view.firstIndex ?? 0) - 1} deleted`);
    }
  });

  it("has a label on each segment", () => {
    const { words, spots } = drawn(learner, learner.run.stepBeganMs + 1);

    const segments = spots.filter(({ selection }) => selection?.kind === "segment");
    const unlabelled = segments.filter(
      ({ x, y }) => !words.some((word) => word.x === x + 1 && word.y === y + 9),
    );

    expect(segments.length).toBeGreaterThanOrEqual(6);
    expect(unlabelled.filter(({ text }) => !text.includes("no entries"))).toEqual([]);
  });
});

it("writes a long term in its short form, so that it stays inside the circle", async () => {
  const learner = await Learner.begin("entry");
  const timeMs = learner.history.endMs + 1;
  const terms = { n1: 7, n2: 1012, n3: 123_456_789 };
  for (const [node, term] of Object.entries(terms)) {
    learner.history.add({ kind: "node", timeMs, node, change: { term } });
  }

  const { words, lanes } = drawn(learner, timeMs);
  const inBadges = words.filter(({ x }) => lanes.some(({ badgeX }) => badgeX === x));
  expect(inBadges.map(({ text }) => text)).toEqual([
    ...["n1", "term 7", "n2", "T1012", "n3", "T123456789"],
  ]);
});
