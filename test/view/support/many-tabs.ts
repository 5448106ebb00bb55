import type { Browser } from "playwright-core";
import { readPageFiles } from "../../../src/cli/page/live-page.ts";
import { SceneStream, ViewServer } from "../../../src/view/server.ts";
import { until } from "../../support/until.ts";
import { fetchOutsideBrowser, HANG_MS, valueWhenThere } from "./chromium.ts";

/** Clicks once in each of ten tabs that share their connections, and counts what has run. */
export async function clickInTenTabs(browser: Browser): Promise<number> {
  const head = { balsaScene: 1, verbs: ["append"], isLive: true, title: "" } as const;
  const stream = new SceneStream(head, { start: () => undefined, stop: () => undefined });
  let clicks = 0;
  const source = {
    scene: async () => stream.read(),
    sceneAfter: async (cursor: string) => stream.after(cursor),
    logs: () => new Promise<never>(() => undefined),
    act: async () => void clicks++,
  };
  const files = readPageFiles();
  const server = await ViewServer.start({ source, files, ports: [0], shown: "live" });
  const context = await browser.newContext();
  context.setDefaultTimeout(HANG_MS);
  try {
    // The tabs draw nothing, which saves most of their CPU time.
    await context.addInitScript("globalThis.requestAnimationFrame = () => 0");
    // The requests that a tab repeats use the browser's connections.
    await context.route(({ pathname }) => !/^\/(scene|logs)$/.test(pathname), fetchOutsideBrowser);
    for (let tabs = 1; tabs <= 10; tabs++) {
      const page = await context.newPage();
      await page.goto(server.address);
      await valueWhenThere(page, "globalThis.viewer?.head");
      await page.keyboard.press("a");
      await until(() => clicks === tabs);
    }
    // A browser offers no locks to a page that a proxy serves over plain HTTP.
    const page = await context.newPage();
    await page.addInitScript("delete Navigator.prototype.locks");
    await Promise.all([page.waitForRequest(/\/logs\?/), page.goto(server.address)]);
    return clicks;
  } finally {
    await context.close();
    stream.end();
    await server.close();
  }
}
