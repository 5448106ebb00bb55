// The checker reads the timeline as a person does, and compares it with what the nodes and the
// clients have reported of their own state. It shares no rule with the code that writes the
// timeline.
import { expect, it } from "vitest";
import { type Random, randomInteger, seededRandom } from "../../src/common/platform.ts";
import type { SceneRecord } from "../../src/common/scene/scene.ts";
import type { SandboxAction, Scenario } from "../../src/testing/sim/sandbox/scenario.ts";
import { SceneHistory } from "../../src/view/history.ts";
import { addressOf, parseAddress } from "../../src/view/page/address.ts";
import { rounds, SEED } from "../support/seed.ts";
import { falseClaims, type Line, linesAt, REPORTED_MS } from "./support/claims.ts";
import { sceneOf } from "./support/sandbox-scene.ts";

const END_MS = 7000;
const LOOK_EVERY_MS = 130;

function randomScenario(random: Random): Scenario {
  const pick = <T>(all: readonly T[]): T => all[randomInteger(random, 0, all.length - 1)] as T;
  const pairs = [
    ["isolate", "reconnect"],
    ["kill", "start"],
    ["power-loss", "start"],
    ["pause", "resume"],
  ] as const;

  const actions = Array.from({ length: 4 }, (): SandboxAction[] => {
    const [[fault, cure], node] = [pick(pairs), pick(["n1", "n2", "n3"])];
    const atMs = randomInteger(random, 2500, 5500);
    const isForAll = cure === "reconnect" && random.next() < 0.7;
    const curedMs = atMs + randomInteger(random, 200, 1200);
    return [
      { atMs, verb: fault, node },
      { atMs: atMs + randomInteger(random, 1, 300), verb: "append" },
      { atMs: curedMs, verb: cure, node: isForAll ? undefined : node },
    ];
  });
  const variant = pick([undefined, "quiet", "short", "retry"] as const);
  return { seed: randomInteger(random, 1, 9999), nodes: 3, variant, actions: actions.flat() };
}

const ACTIONS = / (killed|loses? power|paused|cut off|connected again|go(es)? on)|^All links/;

/** Returns the lines that stand before an action, an election or an event of their own node. */
function misplaced(lines: readonly Line[]): readonly string[] {
  return lines.flatMap((line, at) => {
    const earlier = lines.slice(at + 1).find(({ sentence, beginMs, nodes }) => {
      const concernsAll = ACTIONS.test(sentence) || ACTIONS.test(line.sentence);
      if (concernsAll || sentence.includes(" won ")) return beginMs < line.endMs;
      return nodes.some(({ node, timeMs }) =>
        line.nodes.some((own) => own.node === node && timeMs < own.timeMs),
      );
    });
    return earlier === undefined ? [] : `"${line.sentence}" before "${earlier.sentence}"`;
  });
}

/** Returns the lines that count other appends than those that ended so within their times. */
function miscounted(lines: readonly Line[], { appends }: SceneHistory): readonly Line[] {
  return lines.filter(({ sentence, beginMs, endMs }) => {
    const isFailure = /^\w+ appends? ha\w+ failed/.test(sentence);
    if (!isFailure && !sentence.includes("does not know whether")) return false;
    const meant = appends.filter(
      ({ outcome, isClicked, timeMs }) =>
        (isFailure ? outcome === "failed" && isClicked : outcome === "unknown") &&
        beginMs <= timeMs &&
        timeMs <= endMs,
    );
    return new Set(meant.map(({ number }) => number)).size !== Number(/\d+/.exec(sentence) ?? 1);
  });
}

const KNOWN = [
  "#seed=1&do=3000.isolate.n2,3100.append,3900.reconnect",
  // The answer with a refusal reaches the leader after n2 has removed the entry that it is about.
  "#seed=1&do=3071.isolate.n2,3072.append,4530.append,5519.reconnect",
].map((address) => (parseAddress(address) as { scenario: Scenario }).scenario);
const random = seededRandom(SEED);
const SCENARIOS = [...KNOWN, ...Array.from({ length: rounds(4) }, () => randomScenario(random))];

it.each(
  SCENARIOS.map((scenario) => ({
    scenario,
    address: addressOf({ source: "sandbox", scenario, atMs: END_MS }, END_MS),
  })),
)("Each line of the timeline is true at its time: $address", async ({ scenario }) => {
  const records = await sceneOf(scenario, END_MS);
  const history = new SceneHistory();
  for (const record of records) history.add(record);

  const lines = linesAt(history, END_MS - REPORTED_MS);
  expect(lines.filter(({ sentence }) => ACTIONS.test(sentence))).not.toEqual([]);
  expect(falseClaims(lines, history)).toEqual([]);
  expect(misplaced(lines)).toEqual([]);
  expect(miscounted(lines, history)).toEqual([]);

  // The page has computed more than it shows, and nothing of that may leak into a line.
  const past = new SceneHistory();
  const pending = records.toSorted((a, b) => a.timeMs - b.timeMs);
  for (let nowMs = 2500; nowMs < END_MS; nowMs += LOOK_EVERY_MS) {
    while ((pending[0]?.timeMs ?? Infinity) <= nowMs) past.add(pending.shift() as SceneRecord);
    expect(linesAt(history, nowMs), `at ${nowMs} ms`).toEqual(linesAt(past, nowMs));
  }
});
