import type { SceneRecord } from "#dist/common/scene.js";
import { SceneHistory } from "#dist/view/history.js";
import { storyOf, wordsOf } from "#dist/view/story.js";
import { shown } from "../lab.ts";
import { type Run, runsOf, type Selection, type Verdict } from "../part-grader.ts";
import { type Failure, secondsOf, type Stage } from "../report.ts";
import type { Part, Plan } from "./plan.ts";
import { type Played, play } from "./play.ts";
import type { Program } from "./program.ts";
import { PROPERTIES, type Property } from "./properties.ts";
import { randomScript } from "./random-script.ts";
import { SCENARIOS } from "./scenarios.ts";
import { shrink } from "./shrink.ts";

/** A scenario runs with several seeds, because the delays of its messages differ with them. */
const SEEDS_PER_SCENARIO = 10;
const STORY_LINES = 40;
const LAST_MESSAGES = 4;
const MAX_ARGUMENT_COLUMNS = 300;

/** Plays the runs of a part until one fails. `ran` is called after each run that passes. */
export function judge(
  program: Program,
  part: Part,
  selection: Selection,
  ran: () => void = () => undefined,
): Verdict<SceneRecord> {
  const runs = runsOf(SCENARIOS[part], SEEDS_PER_SCENARIO, selection);
  const total = runs.length;
  for (const [passed, run] of runs.entries()) {
    const plan = planOf(part, run);
    const played = play(program, plan);
    if (played.violation !== undefined) {
      const short = play(program, shrink(program, plan, played), true);
      const failures = [failureOf(run, short)];
      const stage: Stage = { name: part, status: "failed", passed, total, failures };
      return { stage, records: short.records };
    }
    ran();
  }
  const { records } = play(program, planOf(part, runs[0] as Run), true);
  return { stage: { name: part, status: "passed", passed: total, total, failures: [] }, records };
}

function planOf(part: Part, { scenario = "", seed }: Run): Plan {
  return { ...(SCENARIOS[part][scenario] ?? randomScript(part, seed)), part, seed };
}

function failureOf(run: Run, { violation, call, endMs, records }: Played): Failure {
  if (violation === undefined) {
    const message =
      "A run has failed, but does not repeat: does the code change a built-in object?";
    return { message, ...run };
  }
  const { property, message, node, index } = violation;
  const sentence = PROPERTIES[property];
  return {
    message: `${property}: ${message}`,
    ...run,
    ...(call && { call: `${call.node}.${call.name}(${shortened(call.args)})` }),
    broken: { rule: property, sentence, message, timeMs: endMs, node, index },
    story: [...storyLines(records, property), ...(call ? [] : lastMessages(records, node))],
  };
}

/** Describes the last messages to and from a node, which show why it is stuck. */
function lastMessages(records: readonly SceneRecord[], node: string | undefined): string[] {
  return records
    .filter((record) => record.kind === "message")
    .filter(({ from, to, lost }) => lost === undefined && (from === node || to === node))
    .slice(-LAST_MESSAGES)
    .map(({ timeMs, from, to, type, term, fields }) => {
      const message = `${type} ${shown({ term, ...fields })}`;
      return `${secondsOf(timeMs)}  ${from} to ${to}: ${shortened(message)}`;
    });
}

function shortened(text: string): string {
  return text.length > MAX_ARGUMENT_COLUMNS ? `${text.slice(0, MAX_ARGUMENT_COLUMNS)}…` : text;
}

/**
 * Returns the events of a run as lines of text. Of a long run, it keeps those that show the cause.
 */
function storyLines(records: readonly SceneRecord[], property: Property): string[] {
  const history = new SceneHistory();
  for (const record of records) if (record.kind === "event") history.add(record);
  const lines = storyOf(history).map((item) => {
    const { names, text } = wordsOf(item);
    return `${secondsOf(item.timeMs)}  ${`${names} ${text}`.trim()}`;
  });
  const more = lines.length - STORY_LINES;
  if (more <= 1) return lines;
  // A cluster that is stuck only repeats itself until the time limit.
  return property === "Progress"
    ? [...lines.slice(0, STORY_LINES), `(the page has ${more} later lines)`]
    : [`(the page has ${more} earlier lines)`, ...lines.slice(more)];
}
