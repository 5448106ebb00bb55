import type { Locator, Page } from "playwright-core";
import type { Spot } from "../../../src/view/page/selection.ts";
import { valueWhenThere } from "./chromium.ts";

/** A person in front of the page, who clicks and types, and reads what the page shows. */
export class Student {
  readonly page: Page;
  readonly lesson: Locator;
  readonly details: Locator;

  constructor(page: Page) {
    this.page = page;
    this.lesson = page.getByRole("region", { name: "Lesson" });
    this.details = page.locator("#inspector");
  }

  async click(name: string | RegExp): Promise<void> {
    await this.page.getByRole("button", { name, exact: true }).first().click();
  }

  /** Opens a panel, such as Records, from the menu. */
  async choosePanel(title: string): Promise<void> {
    await this.click("Panels");
    await this.click(title);
  }

  /** Clicks the button of a node, such as `Kill: n2`. `who` is a name, or words of its title. */
  async on(who: string, label: string): Promise<string> {
    const title = await this.page.locator(".lane-head b", { hasText: who }).first().innerText();
    const [node = ""] = title.split(" ");
    await this.click(`${label}: ${node}`);
    return node;
  }

  /** Types into a field of the details, and presses Enter. */
  async type(label: string, text: string): Promise<void> {
    const field = this.details.getByLabel(label, { exact: true });
    await field.fill(text);
    await field.press("Enter");
  }

  /** Clicks on the last item of the canvas whose tooltip contains these words. */
  async point(words: string): Promise<void> {
    const spot = `stage.spots.findLast(({ text }) => text.includes(${JSON.stringify(words)}))`;
    const { x, y, width } = await valueWhenThere<Spot>(this.page, spot);
    const zoom = Number(
      await this.page.evaluate("getComputedStyle(document.body).getPropertyValue('--zoom')"),
    );
    const position = { x: (x + width / 2) * zoom, y: (y + 5) * zoom };
    await this.page.locator("#lanes").click({ position });
  }

  /**
   * Pauses, and jumps to the end of the simulation so far. No check may require the page to play.
   */
  async skip(): Promise<void> {
    await valueWhenThere(this.page, "viewer.history.endMs > viewer.nowMs + 200");
    await this.page.evaluate("document.activeElement.blur()");
    await this.page.keyboard.press("End");
    // A drawing with steps takes the key for itself.
    await this.page.evaluate(
      `document.querySelector(".stepper") && viewer.seek(viewer.history.endMs)`,
    );
    await this.page.evaluate("new Promise(requestAnimationFrame)");
  }

  /** Lets time pass until the lesson shows this many steps as done. */
  async until(steps: number, again?: () => Promise<void>): Promise<void> {
    const done = this.lesson.locator(`.steps li:nth-child(${steps}).done`);
    const limitMs = Number(await this.page.evaluate("viewer.nowMs")) + 60_000;
    while ((await done.count()) === 0) {
      if (Number(await this.page.evaluate("viewer.nowMs")) > limitMs) {
        throw new Error(`step ${steps} does not come true: ${this.page.url()}`);
      }
      await again?.();
      await this.skip();
    }
  }

  /** Reloads the page, and returns the state of the lesson before and after that. */
  async reload(): Promise<readonly string[]> {
    const shown = `globalThis.viewer?.lesson && !viewer.isWaiting && !viewer.isDirty &&
      JSON.stringify([viewer.lesson.stepsDone, viewer.shown.answer, viewer.showsAnswer,
        viewer.selected, document.querySelector("header p").textContent])`;
    const before = await valueWhenThere<string>(this.page, shown);
    await this.page.reload();
    return [before, await valueWhenThere<string>(this.page, shown)];
  }

  /** Asks for the answer of a lesson whose steps are done, and returns what the lesson says. */
  async readAnswer(): Promise<string> {
    await this.click("Show the answer");
    return this.lesson.locator(".finished").innerText();
  }
}
