// @module-tag release-only
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import { COURSE } from "../../src/view/lessons/course.ts";
import {
  findChromium,
  openPage,
  PAGE_FOLDER,
  serveFolder,
  valueWhenThere,
} from "./support/chromium.ts";
import { untilDrawn } from "./support/crowded-stage.ts";
import { Learner } from "./support/learner.ts";

const browser = await findChromium();
const WINDOW = { width: 1024, height: 768 };

/**
 * This script draws the stage with and without what flies, and returns the entries and words whose
 * pixels differ. A word of a message must keep the pixels that it had when it was written. The
 * script also returns each message that is drawn only while the time runs.
 */
const COVERED = `{
  const canvas = document.querySelector("#lanes");
  const context = canvas.getContext("2d");
  const pixelsOf = ({ x, y, width, height }) =>
    context.getImageData(x, y, Math.max(1, width), Math.max(1, height)).data.join();

  const draw = (history, isPlaying) => {
    const words = [];
    context.fillText = (text, x, y) => {
      CanvasRenderingContext2D.prototype.fillText.call(context, text, x, y);
      const ink = context.measureText(text);
      const word = {
        text,
        x: x - ink.actualBoundingBoxLeft,
        y: y - ink.actualBoundingBoxAscent,
        width: ink.actualBoundingBoxLeft + ink.actualBoundingBoxRight,
        height: ink.actualBoundingBoxAscent + ink.actualBoundingBoxDescent,
      };
      words.push({ ...word, pixels: pixelsOf(word) });
    };
    const { nowMs, emphasis } = viewer;
    stage.draw(theme, { history, nowMs, emphasis, isPlaying, isLive: false });
    delete context.fillText;
    return { words, spots: stage.spots };
  };

  const style = getComputedStyle(document.documentElement);
  const colour = (name) => style.getPropertyValue("--" + name);
  const theme = new Proxy({ terms: [1, 2, 3].map((term) => colour("term-" + term)) }, {
    get: (known, name) => known[name] ?? colour(name),
  });

  const { left, top } = canvas.getBoundingClientRect();
  const heads = [...document.querySelectorAll(".lane-head :is(b, button)")].map((head) => {
    const { x, y, width, height } = head.getBoundingClientRect();
    return { text: head.textContent, x: x - left, y: y - top, width, height };
  });

  const { history } = viewer;
  const withoutFlights = new Proxy(history, {
    get: (_, name) => {
      if (name === "underWayAt") return () => [];
      if (name === "events") return [];
      return history[name]?.bind?.(history) ?? history[name];
    },
  });
  const bare = draw(withoutFlights, false);
  const logs = bare.spots.filter(({ selection }) => /entry|segment/.test(selection?.kind));
  const standing = [...heads, ...bare.words, ...logs].map((one) => {
    return { ...one, pixels: pixelsOf(one) };
  });

  const flying = draw(history, true).spots.filter(({ text }) => /^n\\d (to|sends) /.test(text));
  const still = draw(history, false);
  const areas = [...standing, ...still.words.slice(bare.words.length)];
  [
    ...areas.filter((one) => one.pixels !== pixelsOf(one)).map(({ text }) => "covered: " + text),
    ...flying
      .filter(({ text }) => !still.spots.some((spot) => spot.text === text))
      .map(({ text }) => "missing: " + text),
  ];
}`;

/** The page gets its runs from the test, which simulates them at a fraction of the cost. */
const NO_WORKER = "globalThis.Worker = class { postMessage() {} terminate() {} }";

describe.skipIf(browser === undefined)("when time stops, nothing that flies covers", async () => {
  if (browser === undefined) return;
  const { url, server } = await serveFolder(PAGE_FOLDER);
  const errors: string[] = [];
  const page = await openPage(browser, errors);
  await page.addInitScript(NO_WORKER);
  await page.setViewportSize(WINDOW);
  await page.goto(url);

  afterAll(async () => {
    await browser.close();
    server.close();
  });

  async function show({ run, records, history }: Learner): Promise<void> {
    const scene = JSON.stringify([...records, { kind: "time", timeMs: history.endMs }]);
    await valueWhenThere(page, "globalThis.viewer?.course !== undefined");
    await page.evaluate(`viewer.teach("${run.lesson.id}");
      for (const record of JSON.parse(${JSON.stringify(scene)})) viewer.history.add(record);
      viewer.begin(0);
      viewer.select(undefined)`);
  }

  async function coveredAt(timeMs: number): Promise<readonly string[]> {
    await page.evaluate(`viewer.seek(${timeMs})`);
    await untilDrawn(page);
    return page.evaluate(COVERED);
  }

  it.each(COURSE)("an entry or a word in lesson $number, $id", async ({ id, steps }) => {
    const learner = await Learner.begin(id);
    const stopsMs = await learner.playToEnd();
    await show(learner);

    for (const [at, timeMs] of stopsMs.entries()) {
      expect.soft(await coveredAt(timeMs), steps[at]?.text).toEqual([]);
    }
    expect(errors.splice(0)).toEqual([]);
  });

  it("an entry or a word on a phone, where eight messages must find room", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    onTestFinished(() => page.setViewportSize(WINDOW));
    const learner = await Learner.begin("stream");
    const [timeMs = 0] = await learner.playToEnd();

    await show(learner);

    expect(await coveredAt(timeMs)).toEqual([]);
  });

  it("an entry or a word while a snapshot travels", async () => {
    const learner = await Learner.begin("snapshot");
    await learner.playToEnd();
    await show(learner);
    const timeOf = (name: string): number =>
      learner.history.events.find(({ event }) => event === name)?.timeMs ?? expect.unreachable();
    const [sentMs, endMs] = [timeOf("snapshot.sending"), timeOf("snapshot.installed")];

    for (const share of [0.01, 0.25, 0.5, 0.75, 0.99]) {
      const timeMs = sentMs + share * (endMs - sentMs);
      expect.soft(await coveredAt(timeMs), `after ${share} of its way`).toEqual([]);
    }
  });
});
