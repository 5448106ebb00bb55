import { countProven, type Evidence, whySynced } from "../../storage/log/proof.ts";
import { INTEGER, isGiven, type Lab, REASON, task } from "../lab.ts";
import { RECOVERY_SCENARIOS } from "../scenarios/recovery.ts";
import { combinations, listsOf, range } from "./inputs.ts";

const SHOWN_SLOTS = 40;

/** `+` is an intact slot, `x` a destroyed one. */
function slotsOf(text: string): [number, (position: number) => boolean] {
  return [text.length, (position) => text[position] === "+"];
}

/** The newest segment, which begins with entry 11. */
const ACTIVE: Evidence = {
  footerLastIndex: undefined,
  nextFirstIndex: undefined,
  lastIndexed: 15,
  knownCommit: 13,
};

export const RECOVERY: Lab = {
  name: "recovery",
  title: "Torn or corrupt? What a node may cut off its log after a crash",
  file: "storage/log/proof.ts",
  scenarios: RECOVERY_SCENARIOS,
  clusters: [
    {
      nodes: 3,
      faults: "power-loss,bit-rot,damage-beside-laggard",
      sizes: { segmentBytes: 8192 },
    },
  ],
  tasks: {
    countProven: task(countProven, {
      returns: INTEGER,
      show(slots, isIntact) {
        const broken = range(0, slots - 1).filter((position) => !isIntact(position));
        const listed = broken.slice(0, SHOWN_SLOTS).join(", ");
        return `${slots}, <${broken.length === 0 ? "all intact" : `not intact: ${listed}`}>`;
      },
      copy: (slots, isIntact) => [slots, isIntact],
      examples: [
        { title: "an empty file", args: slotsOf(""), expected: 0 },
        { title: "all slots are intact", args: slotsOf("++++"), expected: 4 },
        { title: "a crash tore the last slots", args: slotsOf("++xx"), expected: 2 },
        { title: "an intact slot after a destroyed one", args: slotsOf("+x++x"), expected: 4 },
        { title: "no slot is intact", args: slotsOf("xxx"), expected: 0 },
      ],
      cases: () => listsOf(["+", "x"], 6).map((slots) => slotsOf(slots.join(""))),
    }),
    whySynced: task(whySynced, {
      returns: REASON,
      meaning: isGiven,
      entry: (_, index) => index,
      examples: [
        { title: "a write that a crash tore", args: [16, ACTIVE], expected: undefined },
        { title: "the last frame that has a slot", args: [15, ACTIVE], expected: "proven" },
        {
          title: "a committed entry whose slot is lost",
          args: [17, { ...ACTIVE, knownCommit: 17 }],
          expected: "proven",
        },
        {
          title: "the last entry before the next segment",
          args: [20, { ...ACTIVE, nextFirstIndex: 21 }],
          expected: "proven",
        },
        {
          title: "a committed entry that belongs to the next segment",
          args: [21, { ...ACTIVE, nextFirstIndex: 21, knownCommit: 23 }],
          expected: undefined,
        },
        {
          title: "the last entry of a sealed segment",
          args: [20, { ...ACTIVE, footerLastIndex: 20 }],
          expected: "proven",
        },
        {
          title: "after the end of a sealed segment",
          args: [21, { ...ACTIVE, footerLastIndex: 20, knownCommit: 23 }],
          expected: undefined,
        },
      ],
      cases: () =>
        combinations(
          range(11, 16),
          [undefined, 14],
          [undefined, 15],
          [10, 12, 14],
          [0, 13, 16],
        ).map(([index, footerLastIndex, nextFirstIndex, lastIndexed, knownCommit]) => [
          index,
          { footerLastIndex, nextFirstIndex, lastIndexed, knownCommit },
        ]),
    }),
  },
};
