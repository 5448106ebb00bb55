/**
 * The wrong mutants of each lab that no scenario exposes, because no node makes the call they get
 * wrong.
 */
export const UNREACHABLE: Readonly<Record<string, readonly string[]>> = {
  // These mutants are wrong only for an offset outside the log, which a node refuses beforehand.
  lookup: [
    "segmentHolding: segment !== undefined && offset < segment.nextOffset => true",
    "segmentHolding: segment !== undefined => true",
    "segmentHolding: offset < segment.nextOffset => true",
    "segmentHolding: offset < segment.nextOffset => offset <= segment.nextOffset",
    "segmentHolding: segment !== undefined && offset < segment.nextOffset => " +
      "segment !== undefined || offset < segment.nextOffset",
    "segmentHolding: offset < segment.nextOffset => offset !== segment.nextOffset",
    "segmentHolding: -1 => -(0)",
    "segmentHolding: -1 => -(2)",
    "segmentHolding: s.baseOffset <= offset => true",
  ],
  // This mutant is wrong only beyond `nextFirstIndex`, where recovery has already ended the
  // segment.
  recovery: ["whySynced: index < nextFirstIndex => index !== nextFirstIndex"],
};
