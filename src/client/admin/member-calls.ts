import { whyDown } from "../../common/connection-failures.ts";
import { LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import type { Channel, RequestOf, ResponseOf, UnaryName } from "../../wire/call-network.ts";
import type { WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { throwIfLost } from "../../wire/answers/lost-log.ts";
import { confirmUnlisted } from "../../wire/answers/unlisted-node.ts";
import {
  callCluster,
  callRetries,
  type CallOptions,
  type ClientContext,
  openScope,
  READ_TIMEOUT_MS,
} from "../connection/calls.ts";
import { isTransient } from "../connection/retries.ts";
import { bestStatus, clusterStatus, type MemberStatus } from "./status.ts";

export interface MemberOptions extends CallOptions {
  /** The id of the member to ask. By default, the leader is asked. */
  readonly member?: string | undefined;
}

export function callMember<Name extends UnaryName>(
  context: ClientContext,
  name: Name,
  request: RequestOf<Name>,
  options: MemberOptions,
): Promise<ResponseOf<Name>> {
  // An endpoint may be a balancer, which sends the next call to another node. That does no harm to
  // the list of members, which all nodes have, but it would falsify an answer about one node.
  const mayUseEndpoint = name === "Members" && options.member === undefined;
  const ask = (channel: Channel, signal: AbortSignal) => channel.unary(name, request, signal);
  return atMember(context, options, ask, mayUseEndpoint);
}

/**
 * Calls one member, by default the leader. Only a call to the leader is retried, because another
 * member may take its place.
 * @param mayUseEndpoint whether a forwarded port may stand in for the leader's advertised address
 * @throws LogError INVALID_ARGUMENT if there is no such member, NO_QUORUM if there is no leader
 */
export async function atMember<Answer>(
  context: ClientContext,
  { member, ...options }: MemberOptions,
  ask: (channel: Channel, signal: AbortSignal) => Promise<Answer>,
  mayUseEndpoint = false,
): Promise<Answer> {
  using scope = openScope(context, options);
  const { signal } = scope;
  const retries = callRetries(context, "member", options);
  const request = { cluster: true, brief: true };
  const fetch = async (): Promise<readonly WireNodeStatus[]> =>
    (await callCluster(context, "read", "Status", request, { signal })).nodes;

  for (;;) {
    let address: string | undefined;
    let isListed = true;
    try {
      const nodes = await bestStatus(context, signal, fetch);
      const { leader, members } = clusterStatus(nodes);
      if (leader === null && member === undefined) throwIfLost(nodes);

      // The leader's address is looked up in the list of members. A node that has just started may
      // still report the cluster's initial list, which may not include the leader. In that case,
      // ask another node.
      isListed = leader === null || members.some(({ id }) => id === leader);
      if (!isListed && context.policy.enabled) {
        context.endpoints.avoid(retries.address);
        throw new LogError("UNAVAILABLE", `the address of the leader ${leader} is not known`);
      }

      address = addressOf(members, member, leader);
      const channel = await context.binding.channel(address, signal).catch(async (thrown) => {
        const forwarded = mayUseEndpoint && (await forwardedTo(context, leader, members, signal));
        if (!forwarded) throw thrown;
        return forwarded;
      });

      const answer = await ask(channel, signal);
      retries.accepted();
      return answer;
    } catch (thrown) {
      const { binding } = context;
      const error =
        address === undefined
          ? errorAbout(binding.name, LogError.from(thrown))
          : binding.failed(address, thrown);

      const isOver = signal.aborted && retries.last === undefined;
      if ((member !== undefined && isListed) || !isTransient(error) || isOver) throw error;
      await retries.after(undefined, error, signal);
    }
  }
}

/**
 * Calls the leader after a linearizable read, because a new or replaced leader may not have applied
 * all that is committed.
 */
export function atConfirmedLeader<Answer>(
  context: ClientContext,
  options: CallOptions,
  ask: (channel: Channel, signal: AbortSignal) => Promise<Answer>,
): Promise<Answer> {
  return atMember(context, options, async (channel, signal) => {
    await channel.unary("Offsets", { consistency: "CONSISTENCY_LINEARIZABLE" }, signal);
    return ask(channel, signal);
  });
}

/** Returns a channel to an endpoint that no member advertises, but at which `nodeId` answers. */
async function forwardedTo(
  context: ClientContext,
  nodeId: string | null,
  members: readonly MemberStatus[],
  signal: AbortSignal,
): Promise<Channel | undefined> {
  using scope = openScope(context, { signal, timeoutMs: READ_TIMEOUT_MS });
  const attempts = context.endpoints.given
    .filter((endpoint) => !members.some(({ clientAddress }) => clientAddress === endpoint))
    .map(async (endpoint) => {
      const channel = await context.binding.channel(endpoint, scope.signal);
      const request = { cluster: false, brief: true };
      const { nodes } = await channel.unary("Status", request, scope.signal);
      if (nodes[0]?.nodeId !== nodeId) throw new Error("another node answers");
      return channel;
    });

  return await Promise.any(attempts).catch(() => undefined);
}

function addressOf(
  members: readonly MemberStatus[],
  wanted: string | undefined,
  leader: string | null,
): string {
  const id = wanted ?? leader;
  if (id === null) {
    throw new LogError("NO_QUORUM", "no leader is known", {
      hint: "a majority of the nodes must be up; for segments or snapshots, name a member to ask",
    });
  }

  const found = members.find((one) => one.id === id);
  const names = members.map((one) => one.id).join(", ");
  if (found === undefined) {
    confirmUnlisted(members, id);
    throw new LogError("INVALID_ARGUMENT", `there is no member ${id}`, {
      hint: `members: ${names}`,
    });
  }
  if (found.role === "down") {
    throw new LogError("UNAVAILABLE", `${id} is down: ${whyDown(found)}`);
  }
  return found.clientAddress;
}
