// @module-tag release-only
import { readdirSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { translate } from "../../../src/labs/compile.ts";
import type { Run } from "../../../src/labs/part-grader.ts";
import { gradePart } from "../../../src/labs/raft/grade.ts";
import { type Part, PARTS } from "../../../src/labs/raft/plan.ts";
import { play } from "../../../src/labs/raft/play.ts";
import { Program } from "../../../src/labs/raft/program.ts";
import { randomScript } from "../../../src/labs/raft/random-script.ts";
import { shrink } from "../../../src/labs/raft/shrink.ts";
import { together } from "../../../src/labs/time-limits.ts";
import { byTier } from "../../support/seed.ts";
import { ENDLESS, graded } from "../graded.ts";
import { GUILTY } from "./guilty.ts";
import { type Edits, MISTAKES, SINGLE_ENTRIES, solution, WITH_NO_OP } from "./mistakes.ts";

const programOf = async (text: string) => new Program(await translate("raft.ts", text));

async function failureOf(text: string, part: Part, seeds: number, only?: Run) {
  const program = await programOf(text);
  const selection = { firstSeed: 1, seeds, only };
  return graded([text, part, selection], () => gradePart(program, part, selection));
}

const plain = (edits: Edits) => solution("plain", edits);
const campaignsWith = (code: string) => plain({ "this.term++;": `this.term++; ${code};` });

const DESIGNS = readdirSync("test/labs/raft/solutions").map((file) => file.replace(".ts", ""));

/** The last part needs the code of all parts, so tier one gives the others one design each. */
function designsOf(part: Part): readonly string[] {
  const inTurn = [DESIGNS[(PARTS.indexOf(part) + 1) % DESIGNS.length]!];
  return part === PARTS.at(-1) ? DESIGNS : byTier(inTurn, DESIGNS);
}

/** Shrinking this failure takes many seconds, so tier one only finds it. */
const SLOW_TO_SHRINK = "does not save a received snapshot";

describe.each(PARTS)("the part %s", (part) => {
  it.each(designsOf(part))("accepts the solution %s", async (name) => {
    expect(await failureOf(solution(name), part, byTier(8, 100))).toBeUndefined();
  });

  it("accepts a slow leader, which sends one entry with each heartbeat", async () => {
    const slow = { "setTimer(50)": "setTimer(120)", "return this.replicate(from);": "return;" };
    const text = plain({ ...WITH_NO_OP, ...SINGLE_ENTRIES, ...slow });
    expect(await failureOf(text, part, byTier(5, 50))).toBeUndefined();
  });

  const mistakes = Object.entries(MISTAKES[part]);
  it.each(
    byTier(
      mistakes.filter(([title]) => title !== SLOW_TO_SHRINK),
      mistakes,
    ),
  )("is the first to reject a node that %s", async (title, edits) => {
    const failure = await failureOf(plain(edits), part, 3000);
    expect(failure?.broken).toBeDefined();
    expect(["No Exception", "Interface"]).not.toContain(failure?.broken?.rule);
    expect(failure?.story?.join("\n")).toMatch(GUILTY[title]!);
    const earlier = PARTS[PARTS.indexOf(part) - 1];
    for (let seed = 1; earlier !== undefined && seed <= byTier(2, 5); seed++) {
      expect(await failureOf(plain(edits), earlier, 0, { seed })).toBeUndefined();
    }
  });
});

it(`finds a node that ${SLOW_TO_SHRINK}`, async () => {
  const part: Part = "snapshots";
  const program = await programOf(plain(MISTAKES.snapshots[SLOW_TO_SHRINK]!));
  const violationIn = (seed: number) =>
    play(program, { ...randomScript(part, seed), part, seed }).violation;
  const property = together(() => {
    for (let seed = 1; seed <= 3000; seed++) {
      const violation = violationIn(seed);
      if (violation !== undefined) return violation.property;
    }
    return undefined;
  }, 300_000);
  expect(property).toBe("Message Limit");
});

it("needs no code of a later part", async () => {
  const third = { "const lastIncludedTerm =": "throw 0; const lastIncludedTerm =" };
  const second = { ...third, "this.host.save(": "void (" };
  const first = {
    ...second,
    "this.log.push(": "throw (",
    "return { role, term,": "return { role, term } || {",
  };
  expect(await failureOf(plain(first), "elections", byTier(8, 20))).toBeUndefined();
  expect(await failureOf(plain(second), "replication", byTier(8, 20))).toBeUndefined();
  expect(await failureOf(plain(third), "persistence", byTier(8, 20))).toBeUndefined();
});

it("shrinks a random failure to a few steps, which repeat from the seed", async () => {
  const text = plain(MISTAKES.persistence["does not save when it campaigns"]!);
  const failure = await failureOf(text, "persistence", 3000);
  const seed = failure!.seed!;
  expect(await failureOf(text, "persistence", 0, { seed })).toEqual(failure);
  const program = await programOf(text);
  const plan = { ...randomScript("persistence", seed), part: "persistence" as const, seed };
  expect(plan.steps.length).toBeGreaterThan(20);
  expect(shrink(program, plan, play(program, plan)).steps.length).toBeLessThan(10);
});

it("finds an unsaved replacement of entries without luck, with or without a no-op", async () => {
  const edits = MISTAKES.persistence["saves its log only when the length changes"]!;
  for (const text of [plain(edits), plain({ ...edits, ...WITH_NO_OP })]) {
    expect((await failureOf(text, "persistence", 0))?.broken?.rule).toBe("Durability");
  }
});

it("names the silent messages on which a node acts later, and no others", async () => {
  const text = plain(MISTAKES.elections["counts a repeated vote twice"]!);
  const story = (await failureOf(text, "elections", 3000))!.story!.join("\n");
  expect(story).toMatch(/(n\d gets RequestVoteResult .*true)\n\d[^]*\1\n +REPEATED/);
  expect(story).not.toContain("gets AppendEntriesResult");
});

it("tells the timeline of a node that would loop for ever without a silent message", async () => {
  const text = plain({
    ...MISTAKES.elections["forgets its vote on a heartbeat"],
    "const isLong =": "while (this.asked && this.vote !== null); this.asked = true; const isLong =",
  });
  const failure = await failureOf(text + ENDLESS, "elections", 0, {
    scenario: "late-candidate",
    seed: 1,
  });
  expect(failure?.broken?.rule).toBe("One Vote");
});

it("gives each start of a node variables of its own", async () => {
  const counts = "globalThis.starts = (globalThis.starts ?? 0) + 1; starts++;";
  const text = plain({
    "this.id = id;": `this.id = id; ${counts} if (starts + globalThis.starts > 2) throw 0;`,
  });
  expect(await failureOf(`let starts = 0;\n${text}`, "persistence", 0)).toBeUndefined();
});

it.each([
  ["setTimeout(() => {}, 5)", /uses setTimeout, but .* host\.setTimer \(raft\.ts:LINE\)/],
  ["globalThis.setInterval(() => {}, 5)", /uses setInterval, .*\(raft\.ts:LINE\)/],
  ["this.host.save({ votes: new Set() })", /use an array for each Map or Set/],
  ["new Date()", /uses Date, but a node has no clock/],
  ["Math.random()", /use host\.random \(raft\.ts:LINE\)/],
  ["(async () => {})()", /without async, await or promises \(raft\.ts:LINE\)/],
  ["this.log[7].term", /On n\d, timeout threw TypeError: .*\(raft\.ts:LINE\)/],
  ["this.log = null; this.termAt(1)", /\(raft\.ts:\d+\), called from timeout \(raft\.ts:LINE\)/],
  ["this.host.setTimer(NaN)", /needs a number of milliseconds, not NaN/],
  ["this.host.send(0, {})", /knows no node 0 \(raft\.ts:LINE\)/],
  ["this.role = 'Leader'", /role is 'Leader', not follower, candidate or leader/],
  [`for (;;) console.log('again') ${ENDLESS}`, /timeout does not return: does a loop never end/],
])("explains what is wrong with %s", async (code, { source }) => {
  const text = campaignsWith(code);
  const line = text.split("\n").findIndex((each) => each.includes("this.term++")) + 1;
  const failure = await failureOf(text, "elections", 0);
  expect(failure?.message).toMatch(new RegExp(source.replace("LINE", String(line))));
});
