// The rest of the source imports the core only through this file.
export type { Effect } from "./effects.ts";
export type { Proposal, RaftEvent } from "./events.ts";
export {
  FIT,
  type UnfitCause,
  UNFIT_CAUSES,
  unfitnessText,
  hasCause,
  mayTakeOver,
} from "./fitness.ts";
export { changeTo } from "./membership.ts";
export type * from "./messages.ts";
export type { PeerProgressStatus } from "./progress.ts";
export { Raft } from "./raft.ts";
export { isUpToDate } from "./rules/vote.ts";
export type { RaftStatus } from "./status.ts";
export type * from "./types.ts";
