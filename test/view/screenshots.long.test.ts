// This file sets up each screenshot of the manual, and checks what the manual says about it.
// `npm run tool -- screenshots` also saves them. All runs are simulated, so they repeat exactly.
// @module-tag release-only
import { spawn } from "node:child_process";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import { createTestCluster } from "../../src/testing/index.ts";
import { LESSON_EDITION } from "../../src/view/page/address.ts";
import { MISTAKES, solution } from "../labs/raft/mistakes.ts";
import { eventually } from "../support/until.ts";
import {
  findChromium,
  HANG_MS,
  openPage,
  PAGE_FOLDER,
  serveFolder,
  valueWhenThere,
} from "./support/chromium.ts";
import { Learner } from "./support/learner.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const browser = await findChromium();
/** If this names a folder, the screenshots are saved there. */
const SCREENSHOTS = process.env["SCREENSHOTS"];

interface Screenshot {
  /** Brings the page to the moment of the picture. `url` serves the sandbox. */
  readonly open: (page: Page, url: string) => Promise<unknown>;
  /** The words and tooltips on which the text beside the picture relies. */
  readonly shows: readonly string[];
}

const PICTURES: Readonly<Record<string, Screenshot>> = {
  "election.png": {
    async open(page, url) {
      await page.goto(`${url}#seed=1&do=5000.kill.n2&at=5200`);
      const vote = `globalThis.viewer?.history.messagesBetween(5000, 5200)
        .find(({ type, fields }) => type === "RequestVoteResult" && !fields.preVote)`;
      const sentMs = await valueWhenThere<number>(page, `${vote}?.sentMs`);
      await page.evaluate(`viewer.seek(${Math.ceil(sentMs) + 1})`);
    },
    shows: ["n2 is killed", "n3 is a candidate in term 2", "n1 to n3: yes."],
  },
  "snapshot.png": {
    open: (page, url) => openStop(page, url, "snapshot", 3),
    shows: [
      "18. Too late for the log",
      "Show the answer",
      "n1 installed the snapshot",
      ...["n1", "n2", "n3"].map((node) => `On ${node}, a snapshot replaces entries 1 to 65.`),
      ...["n2", "n3"].map((node) => `${node} has just deleted`),
    ],
  },
  "lesson.png": {
    async open(page, url) {
      await openStop(page, url, "lookup", 1);
      await page.evaluate(`viewer.select({ kind: "find", node: "n1" })`);
      await page.getByText("Step 1 of").waitFor();
      await page.keyboard.press("End");
    },
    shows: ["Found offset 137, with 2 reads", "Offset 137 is record 3 of 5"],
  },
  "raft-lab.png": {
    async open(page) {
      const folder = temporaryFolder();
      const mistake = MISTAKES.replication["accepts entries from an earlier leader"];
      writeFileSync(join(folder, "raft.ts"), solution("plain", mistake));

      const words = ["watch", "raft", "--part", "replication", "--port", "0", "--dir", folder];
      await page.goto(await serve("src/labs/main.ts", ...words));
    },
    shows: ["n3 deletes the committed entry", "from n1, term 1", "late"],
  },
  "replay.png": {
    async open(page) {
      const folder = await recordDoubleOrder();
      onTestFinished(() => rmSync(folder, { recursive: true }));

      await page.goto(await serve("bin/balsa", "view", folder, "--listen", "127.0.0.1:0"));
      const items = "globalThis.viewer?.timelineItems";
      const commit = `${items}.find(({ text }) => /commits offset 1/.test(text))`;
      const timeMs = await valueWhenThere<number>(page, `${commit}?.timeMs`);
      await valueWhenThere(page, `viewer.history.endMs > ${timeMs + 200}`);
      await page.evaluate(`viewer.seek(${timeMs + 200})`);
    },
    shows: ["n1 is killed at append.committed", "n1 commits offset 0", "n2 commits offset 1"],
  },
};

/** Shows a lesson at the stop after `step`, as a student sees it who has just done that step. */
async function openStop(page: Page, url: string, id: string, step: number): Promise<void> {
  const learner = await Learner.begin(id);
  let timeMs = 0;
  while (learner.run.stepsDone < step) timeMs = await learner.playToStop();

  // A link to the end of a lesson would show the answer in place of the steps.
  const { startMs, question } = learner.run.lesson;
  const link = learner.address.replace(/&at=\d+/, `&at=${startMs}`);
  await page.goto(`${url}${link}&edition=${LESSON_EDITION}&answer=${question.answer}`);
  await valueWhenThere(page, "globalThis.viewer?.lesson !== undefined");
  await page.evaluate(`viewer.seek(${timeMs})`);
  await valueWhenThere(page, `viewer.lesson.stepsDone === ${step}`);
}

/** Runs a test whose program sends an order again after a crash. Returns the replay's folder. */
async function recordDoubleOrder(): Promise<string> {
  const cluster = await createTestCluster(3, { seed: 1 });
  const client = await cluster.connect();
  const orders = await client.logs.create("orders");

  // The pauses keep the events apart on the timeline.
  await cluster.failAt("append.committed", { log: "orders" });
  for (let tries = 0; tries < 2; tries++) {
    await cluster.sleep(500);
    await orders.producer().append({ value: "order 1" });
  }
  await cluster.sleep(500);
  await cluster.close();

  return /view --open (\S+)/.exec(cluster.explain())?.[1] ?? expect.unreachable();
}

/** Starts a command that serves the web UI until the test ends. Returns the printed address. */
function serve(...words: readonly string[]): Promise<string> {
  const child = spawn(process.execPath, words);
  onTestFinished(() => void child.kill());

  let said = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (said += text));
  return eventually("the address", () => /http:\S+(?=\s)/.exec(said)?.[0]);
}

/** Once the page is drawn and has all messages of the moment, this has its words and tooltips. */
const SHOWN = `globalThis.viewer?.isDirty === false &&
  viewer.history.endMs >= viewer.nowMs + (viewer.isSandbox ? 200 : 0) &&
  [document.body.innerText, ...stage.spots.map(({ text }) => text)]
    .join(" ").replace(/\\s+/g, " ")`;

it("has a way to draw every PNG file of the manual", () => {
  const files = readdirSync("docs/images").filter((file) => file.endsWith(".png"));
  expect(files.toSorted()).toEqual(Object.keys(PICTURES).toSorted());
});

describe.skipIf(browser === undefined && SCREENSHOTS === undefined)("the screenshot", async () => {
  const { url, server } = await serveFolder(PAGE_FOLDER);

  afterAll(async () => {
    await browser?.close();
    server.close();
  });

  it.each(Object.entries(PICTURES))("%s shows what the manual says", async (file, picture) => {
    const errors: string[] = [];
    const page = await openPage(browser ?? expect.unreachable("Chromium is missing"), errors);
    onTestFinished(() => page.close());
    await page.setViewportSize({ width: 1280, height: 720 });

    await picture.open(page, url);
    const missing = async (): Promise<readonly string[]> => {
      const shown = await valueWhenThere<string>(page, SHOWN);
      return picture.shows.filter((words) => !shown.includes(words));
    };
    await expect.poll(missing, { timeout: HANG_MS }).toEqual([]);
    expect(errors).toEqual([]);

    if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, file) });
  });
});
