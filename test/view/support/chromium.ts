import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join, resolve } from "node:path";
import { type Browser, chromium, type Page, type Route } from "playwright-core";
import { IS_SECOND_TIER } from "../../support/seed.ts";

/** The paths of Debian's two packages. The headless shell needs less CPU time. */
const [SHELL, BROWSER] = ["/usr/bin/chromium-headless-shell", "/usr/bin/chromium"];
const CHROMIUM = process.env["CHROMIUM"] ?? (existsSync(SHELL) ? SHELL : BROWSER);

const FLAGS = [
  // Tests run as root in CI, where the sandbox of Chromium does not work.
  "--no-sandbox",
  // Otherwise the shades at the edges in a screenshot depend on what was drawn there before.
  "--disable-partial-raster",
  // The other flags save CPU time. The page needs no emulated graphics card.
  "--disable-gpu",
  "--disable-software-rasterizer",
  "--js-flags=--single-threaded --no-incremental-marking --min-semi-space-size=32 " +
    "--invocation-count-for-turbofan=12000",
];

/** The files of the page, as `npm run build` makes them. */
export const PAGE_FOLDER = resolve(import.meta.dirname, "../../../dist/page");

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html",
  ".css": "text/css",
  ".js": "text/javascript",
};

/**
 * Launches Chromium, or returns undefined if there is none. In CI a missing browser is a failure.
 */
export async function findChromium(): Promise<Browser | undefined> {
  try {
    return await chromium.launch({ executablePath: CHROMIUM, args: FLAGS });
  } catch (cause) {
    if (process.env["CI"] !== "true") return undefined;
    throw new Error(`CI must have Chromium at ${CHROMIUM}, or at $CHROMIUM`, { cause });
  }
}

/** Serves `folder` as any static web server would. */
export async function serveFolder(folder: string): Promise<{ url: string; server: Server }> {
  const server = createServer((request, response) => {
    const { pathname } = new URL(request.url ?? "/", "http://localhost");
    const file = pathname === "/" ? "index.html" : pathname;
    readFile(join(folder, file)).then(
      (bytes) => {
        response.setHeader("content-type", TYPES[extname(file)] ?? "text/plain");
        response.end(bytes);
      },
      () => {
        response.statusCode = 404;
        response.end();
      },
    );
  });
  await new Promise<void>((listening) => {
    server.listen(0, "127.0.0.1", listening);
  });
  const { port } = server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}/`, server };
}

/**
 * This script draws ten frames a second. Without a graphics card, sixty keep a core busy. It also
 * replaces `cancelAnimationFrame`, which Preact calls: the browser would take an id of this script
 * for one of its own, and could cancel the frame that keeps the page drawing.
 */
const FEW_FRAMES = `{
  const request = requestAnimationFrame;
  const pending = new Set();
  globalThis.requestAnimationFrame = (draw) => {
    const id = setTimeout(request, 90, (timeMs) => pending.delete(id) && draw(timeMs));
    pending.add(id);
    return id;
  };
  globalThis.cancelAnimationFrame = (id) => void pending.delete(id);
}`;

/**
 * This script makes the page transparent. The browser still lays it out, runs its drawing code and
 * delivers clicks, but computes no pixels, which only a screenshot needs.
 */
const NO_PIXELS = `{
  const sheet = new CSSStyleSheet();
  sheet.replaceSync("html { opacity: 0 }");
  document.adoptedStyleSheets = [sheet];
}`;

/**
 * A test clicks faster than a person, so the page would take two clicks at one place for a double
 * click. This script puts a click elsewhere between them. The page still drops a real double click.
 */
const SEPARATE_CLICKS = `addEventListener("pointerdown", () => {
  dispatchEvent(new MouseEvent("click", { detail: 1, clientX: -100 }));
}, true)`;

/**
 * The time limit of one step in the browser. Unlike the limit of the test, it shows which step
 * hangs.
 */
export const HANG_MS = 300_000;

/**
 * Makes a request of the page from Node. Chromium fails its pending requests with
 * ERR_NETWORK_CHANGED whenever the machine gains or loses an address, which the tests in containers
 * cause. Only the scene is left to the browser, because the page polls it often, and asks again
 * after a failure.
 */
export async function fetchOutsideBrowser(route: Route): Promise<void> {
  try {
    await route.fulfill({ response: await route.fetch({ maxRedirects: 0, maxRetries: 2 }) });
  } catch {
    // The server has stopped, or the tab is closed.
    await route.abort().catch(() => undefined);
  }
}

/** Opens a tab; `errors` collects what goes wrong in it. */
export async function openPage(browser: Browser, errors: string[]): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1366, height: 768 } });
  page.setDefaultTimeout(HANG_MS);
  await page.addInitScript(FEW_FRAMES);
  await page.addInitScript(SEPARATE_CLICKS);
  if (!IS_SECOND_TIER && process.env["SCREENSHOTS"] === undefined) {
    await page.addInitScript(NO_PIXELS);
  }
  const isShortRequest = (url: URL) => url.protocol === "http:" && url.pathname !== "/scene";
  await page.route(isShortRequest, fetchOutsideBrowser);
  page.on("pageerror", (error) => errors.push(error.stack ?? error.message));
  return page;
}

/**
 * Waits until `expression` has a value in the page. Playwright's own method needs `eval`, which the
 * security policy of a served page forbids.
 */
export async function valueWhenThere<T>(page: Page, expression: string): Promise<T> {
  const limitMs = performance.now() + HANG_MS;
  while (performance.now() < limitMs) {
    const value = await page.evaluate<T>(expression);
    if (value) return value;
    await page.evaluate("new Promise((resolve) => setTimeout(resolve, 30))");
  }
  const shown = await page.evaluate<string>("document.body.innerText");
  throw new Error(`the page has no value for ${expression}, and shows: ${shown}`);
}
