import type { Page } from "playwright-core";
import type { SceneHead, SceneRecord } from "../../../src/common/scene/scene.ts";
import { valueWhenThere } from "./chromium.ts";

/** Shows `count` nodes with their buttons. The first leads, and each other is further behind. */
export async function showNodes(page: Page, count: number, prefix: string): Promise<void> {
  const voters = Array.from({ length: count }, (_, at) => `${prefix}${at + 1}`);
  // The longest title is that of a new leader that is cut off.
  const hasLongTitle = prefix.length === 1;
  const cut = voters.slice(1).flatMap((node) => [`n1>${node}`, `${node}>n1`]);
  const peers = voters.slice(1).map((node, at) => {
    const matchIndex = 19 - at;
    return { node, state: "replicate", matchIndex, nextIndex: 21, inflightMessages: 0 } as const;
  });
  const records = voters.map((node, at): SceneRecord => {
    const lastIndex = 20 - at;
    const size = { baseOffset: 0, nextOffset: lastIndex, bytes: 500 };
    const change = {
      ...({ process: "up", term: 1, ready: !hasLongTitle, leaderId: `${prefix}1` } as const),
      ...(at === 0
        ? ({ role: "leader", peers } as const)
        : ({ role: "follower", electionDeadline: [0, 800] } as const)),
      lastIndex,
      durableIndex: lastIndex,
      commitIndex: 14,
      segmentBytes: 1000,
      terms: [[1, 1]] as const,
      members: { index: 1, voters },
      segments: [{ file: "0.log", state: "active", firstIndex: 1, lastIndex, ...size }] as const,
    };
    return { kind: "node", timeMs: 0, node, change };
  });
  if (hasLongTitle) records.push({ kind: "links", timeMs: 0, cut });
  const head: SceneHead = { balsaScene: 1, verbs: [], isLive: false, title: "", startMs: 0 };
  const text = [head, ...records].map((line) => JSON.stringify(line)).join("\n");
  await page.evaluate(`viewer.openFile(${JSON.stringify(text)});
    viewer.head.verbs = ["time-out", "kill", "power-loss", "pause", "isolate"]`);
  await valueWhenThere(page, `!viewer.isDirty && stage.lanes.length === ${count}`);
  await untilDrawn(page);
}

/** Gives the shown nodes the menus of a running cluster, a note of three lines, and a banner. */
export async function showAsLive(page: Page, log: string, banner?: string): Promise<void> {
  const note =
    `The log ${log} has many values for each of a few keys. Click Snapshot: its segments go, ` +
    "and only the newest value of each key stays.\nAfterwards, you can delete the log.";
  const state = {
    shown: { source: "live", log },
    snapshotNote: { text: note },
    banner: banner && { text: banner, isBroken: true },
    isDirty: true,
  };

  await page.evaluate(`Object.defineProperty(viewer, "hasServer", { value: true });
    Object.assign(viewer.head, { isLive: true, title: "running nodes" });
    viewer.head.verbs = ["append", "kill", "pause", "isolate"];
    void Object.assign(viewer, ${JSON.stringify(state)})`);
  await page.locator(".log-choice").waitFor();
  await untilDrawn(page);
}

/** Waits until the stage is drawn at its present size, which changes with what is around it. */
export function untilDrawn(page: Page): Promise<void> {
  return valueWhenThere(
    page,
    `{
      const { clientWidth, clientHeight } = document.querySelector("#lanes");
      const { logRight, laneHeight } = stage.layout;
      !viewer.isDirty && logRight < clientWidth &&
        Math.abs(laneHeight * stage.lanes.length - clientHeight) < 1;
    }`,
  );
}

/** Returns the tooltips of the labels that lie under the head of a lane, or outside the stage. */
export function hiddenLabels(page: Page): Promise<readonly string[]> {
  return page.evaluate(`{
    const canvas = document.querySelector("#lanes").getBoundingClientRect();
    const heads = [...document.querySelectorAll(".lane-head > *")]
      .map((one) => one.getBoundingClientRect());
    stage.spots.filter(({ x, y, width, height, selection }) => {
      if (selection?.kind !== "node" && selection?.kind !== "segment") return false;
      // The area of a segment begins this far above the letters of its label.
      const margin = selection.kind === "segment" ? 4 : 0;
      const [left, top] = [canvas.left + x, canvas.top + y + margin];
      const [right, bottom] = [left + width, top + height - margin];
      return right > canvas.right || bottom > canvas.bottom + 1 || heads.some((head) =>
        head.left < right && left < head.right && head.top < bottom && top < head.bottom);
    }).map(({ text }) => text);
  }`);
}

/** Returns the messages and titles that do not fit into their place. */
export function cutOffTexts(page: Page): Promise<readonly string[]> {
  return page.evaluate(`[...document.querySelectorAll("[role=status], .banner, .lane-head b")]
    .filter((one) => one.scrollWidth > one.clientWidth + 1)
    .map((one) => one.textContent)`);
}
