/** What may have happened to a simulated cluster before its faults begin. */
export const PAST_KINDS = [
  "grown",
  "founders-gone",
  "name-reused",
  "disk-replaced",
  "key-retired",
  "long-replay",
] as const;
export type PastKind = (typeof PAST_KINDS)[number];
