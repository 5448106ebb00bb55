import { servePage } from "#dist/cli/commands/view.js";
import { sceneSource } from "#dist/cli/page/recording.js";
import { say } from "#dist/cli/output/terminal.js";
import type { SceneHead, SceneRecord } from "#dist/common/scene.js";
import { addressOf } from "#dist/view/page/address.js";
import { check, type Finding } from "./check.ts";
import { textOf, whereOf } from "./report.ts";
import type { WorkingCopy } from "./working-copy.ts";

interface WatchOptions {
  readonly seed: number;
  readonly open: boolean;
  readonly port: number | undefined;
}

/** A banner has room for a line or two. */
const MAX_CALL_COLUMNS = 160;

/**
 * Runs one seed with the working copy as it is now, and serves the recording until Ctrl-C.
 * @returns false if the code cannot run.
 */
export async function watch(
  copy: WorkingCopy,
  { seed, open, port }: WatchOptions,
): Promise<boolean> {
  const records: SceneRecord[] = [];
  const record = (made: SceneRecord): void => void records.push(made);
  const { report, finding } = await check(copy, { seed, record });
  if (finding === undefined && report.stages.at(-1)?.status !== "passed") {
    say(textOf(report));
    return false;
  }
  const title = `Lab ${copy.lab.name} with your code, seed ${seed}`;
  const head: SceneHead = { balsaScene: 1, verbs: [], isLive: false, title };
  const { timeMs: atMs, node, index } = finding?.broken ?? finding?.wrong ?? {};
  const rule = finding && bannerOf(finding);
  // Index 0 is the place before the first entry.
  const entry = node === undefined ? undefined : { node, index: index === 0 ? undefined : index };
  if (atMs !== undefined) records.push({ kind: "time", timeMs: Math.ceil(atMs) });
  say(rule ?? `With seed ${seed} all results of your functions are right.`);
  const address = addressOf({ source: "recording", atMs, rule, entry }, atMs);
  await servePage(sceneSource([head, ...records]), address.slice(1), open, port);
  return true;
}

function bannerOf({ wrong, broken }: Finding): string {
  const { call, problem } = wrong;
  const short = call.length > MAX_CALL_COLUMNS ? call.replace(/\(.*/s, "") : call;
  const result = `First wrong result, ${whereOf(wrong)}: your ${short} ${problem}`;
  return broken === undefined
    ? result
    : `Broken rule (${broken.rule}): ${broken.message}. ${result}`;
}
