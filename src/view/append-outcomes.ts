// This file has the sentences about appends that were not acknowledged.
import type { AppendRecord } from "../common/scene/scene.ts";
import type { SceneHistory } from "./history.ts";

/** An append that takes longer than this waits for something. */
const PROMPT_MS = 1000;

/** A client gets these codes while no leader has a majority. */
const WITHOUT_LEADER: readonly (string | undefined)[] = [
  "NOT_LEADER",
  "NO_QUORUM",
  "UNAVAILABLE",
  "TIMEOUT",
];

/** Returns the sentence about appends that have the same outcome: `failed`, or `unknown`. */
export function appendsText(appends: readonly AppendRecord[]): string {
  const { outcome, code } = appends[0] ?? {};
  // A producer that sends an append again may lose the answer again.
  const count = new Set(appends.map(({ number }) => number)).size;

  if (outcome === "unknown") {
    const what = count === 1 ? "its append was" : `${count} of its appends were`;
    return `A client does not know whether ${what} written`;
  }

  const what = count === 1 ? "An append has" : `${count} appends have`;
  const why = WITHOUT_LEADER.includes(code) ? "the client reached no leader with a majority" : code;
  return `${what} failed: ${why}`;
}

/** Says what is wrong with the appends of a click at `clickMs`, or returns undefined. */
export function clickedAppendsText(
  { appends }: SceneHistory,
  clickMs: number,
  nowMs: number,
): string | undefined {
  const ended = appends.filter(
    ({ isClicked, sentMs, timeMs }) => isClicked === true && sentMs >= clickMs && timeMs <= nowMs,
  );
  if (ended.length === 0 && nowMs - clickMs > PROMPT_MS) return "The appends have no answer yet";

  const worst = ended.find(({ outcome }) => outcome !== "acknowledged")?.outcome;
  return worst && appendsText(ended.filter(({ outcome }) => outcome === worst));
}
