import { expect, it } from "vitest";
import { DoubleClicks } from "../../../src/view/page/double-clicks.ts";

type Made = readonly [timeStamp: number, clientY: number, detail: number];

it.each<readonly [string, readonly Made[], readonly number[]]>([
  [
    "drops the rest of a double or triple click",
    [
      [150, 0, 2],
      [300, 0, 3],
    ],
    [],
  ],
  ["drops a second tap that the system does not count", [[400, 3, 1]], []],
  ["drops a slow second click that the system counts", [[800, 0, 2]], []],
  ["takes a quick click on the next row", [[150, 30, 1]], [150]],
  [
    "takes two clicks a second from a user who keeps clicking",
    [
      [300, 0, 1],
      [600, 0, 1],
    ],
    [600],
  ],
  [
    "takes each press of a key",
    [
      [50, 0, 0],
      [100, 0, 0],
    ],
    [50, 100],
  ],
])("After a click, the page %s", (_, made, taken) => {
  const clicks = new DoubleClicks();
  const isTaken = ([timeStamp, clientY, detail]: Made) =>
    !clicks.isRepeat({ timeStamp, clientX: 0, clientY, detail });

  expect(isTaken([0, 0, 1])).toBe(true);
  expect(made.filter(isTaken).map(([timeStamp]) => timeStamp)).toEqual(taken);
});
