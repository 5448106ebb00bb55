import { LogError } from "../../common/errors.ts";
import type {
  ChangeMemberRequest,
  WireMember,
  WireVoters,
} from "../../wire/messages/admin-messages.ts";
import { callCluster, type CallOptions, type ClientContext } from "../connection/calls.ts";

/** A member of the cluster. `role` is `voter`, `learner`, or names a change in progress. */
export type ClusterMember = WireMember;

export interface NewMember {
  readonly nodeId: string;
  /**
   * The address at which the other nodes reach the node. It announces its client address itself.
   */
  readonly peerAddress: string;
}

/**
 * The voters and learners of a cluster. `failures` is how many voters may fail at the same time.
 */
export type ClusterVoters = WireVoters;

/** The result of a membership change, or of its dry run. */
export interface MemberChange {
  /** False if the members were already as requested. */
  readonly changes: boolean;
  readonly before: ClusterVoters;
  /** The members after the change, counting the learners that it will promote as voters. */
  readonly after: ClusterVoters;
  readonly warnings: readonly string[];
}

export interface MemberChangeOptions extends CallOptions {
  /** If true, the call changes nothing and only reports what would change. */
  readonly dryRun?: boolean | undefined;
}

export async function changeMember(
  context: ClientContext,
  given: Partial<ChangeMemberRequest> & Pick<ChangeMemberRequest, "change" | "nodeId">,
  { dryRun = false, ...options }: MemberChangeOptions = {},
): Promise<MemberChange> {
  const request = { ...NO_CHANGE, ...given, dryRun: dryRun || given.dryRun === true };
  const answer = await callCluster(context, "change", "ChangeMember", request, options);
  const { after, before } = answer;
  if (before !== null && after !== null) return { ...answer, before, after };
  throw new LogError("UNAVAILABLE", "the node answered without the members");
}

const NO_CHANGE = { peerAddress: "", by: "", autoPromote: false };
