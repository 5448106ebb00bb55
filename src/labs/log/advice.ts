import type { Advice } from "../student-program.ts";

export const ADVICE: Advice = {
  timer: "a log does all its work within a call",
  clock: "a run must repeat, so use a counter that you keep on the disk",
  waiting: "the disk is synchronous, so write no async, await or promises",
  random: "a run must repeat, so use a counter that you keep on the disk",
  world: "a log has only its disk, and keeps bytes in a Uint8Array",
};
