import { expect, it } from "vitest";
import type { DirectoryPicture, DiskRecording } from "../../src/common/scene/disk-recording.ts";
import {
  findChromium,
  openPage,
  PAGE_FOLDER,
  serveFolder,
  valueWhenThere,
} from "./support/chromium.ts";

const browser = await findChromium();

function directoryWith(size: number): DirectoryPicture {
  const file = { name: "log", size, unsynced: [[0, size]], syncedSize: 0 } as const;
  return { files: [file], unsyncedNames: [] };
}

const disk: DiskRecording = {
  steps: [
    { kind: "print", text: "<b>a print</b>" },
    {
      kind: "disk",
      text: "write",
      touched: { file: "log", range: [0, 9] },
      after: directoryWith(9),
    },
    { kind: "powerCut", text: "The power fails.", after: directoryWith(0) },
  ],
  broken: { sentence: "A record is gone.", guiltyStep: 1 },
};

it.skipIf(browser === undefined)("plays a student's disk, and finds the guilty write", async () => {
  if (browser === undefined) return;
  const { url, server } = await serveFolder(PAGE_FOLDER);

  try {
    const errors: string[] = [];
    const page = await openPage(browser, errors);
    await page.goto(`${url}#recording`);
    await valueWhenThere(page, "globalThis.viewer !== undefined");

    const head = JSON.stringify({ balsaScene: 1, verbs: [], isLive: false, title: "", disk });
    await page.evaluate(`viewer.openFile(${JSON.stringify(head)})`);
    await page.getByText("bytes 0 to 8: lost").waitFor();
    await page.getByText("<b>a print</b>").waitFor();

    // On a projector the verdict grows as much as the rest, and not twice.
    await page.setViewportSize({ width: 1920, height: 1080 });
    const zoomOf = (part: string) => `document.querySelector("${part}").currentCSSZoom`;
    await valueWhenThere(page, `${zoomOf(".calls")} === 1.5`);
    expect(await page.evaluate(zoomOf(".disk-player .banner"))).toBe(1.5);

    await page.getByRole("button", { name: "Show step 2" }).click();
    await page.getByText("The files after step 2").waitFor();
    await page.getByTitle("bytes 0 to 8: written in step 2, not synced").waitFor();
    await page.keyboard.press("ArrowLeft");
    await page.getByText("There is no file.").waitFor();
    expect(errors).toEqual([]);
  } finally {
    await browser.close();
    server.close();
  }
});
