import { Scope } from "../common/scope.ts";
import type { ClientContext } from "./calls.ts";
import type { LeaderInfo } from "./endpoints.ts";

/** A node answers from memory, so one that takes longer is not worth waiting for. */
const ASK_TIMEOUT_MS = 500;

/** Asks one node whether it leads the log. A failed call counts as "no". */
export async function askIfLeader(
  { binding, scheduler }: ClientContext,
  address: string,
  signal: AbortSignal,
): Promise<LeaderInfo | undefined> {
  using scope = new Scope().follow(signal).limit(scheduler, ASK_TIMEOUT_MS);
  const asked = binding
    .channel(address, scope.signal)
    .then((channel) => channel.unary("Status", { cluster: false, brief: true }, scope.signal));
  const { nodes } = await asked.catch(() => ({ nodes: [] }));
  const leader = nodes.find(({ role }) => role === "leader");
  return leader && { id: leader.nodeId, term: leader.term };
}

/** Asks all nodes, and sends later reads to the one that leads. Returns whether there is one. */
export async function turnToLeader(context: ClientContext, signal: AbortSignal): Promise<boolean> {
  const addresses = [...context.endpoints.addresses];
  const answers = await Promise.all(addresses.map((one) => askIfLeader(context, one, signal)));
  const newest = Math.max(...answers.map((answer) => answer?.term ?? 0));
  const leader = addresses.find((_, at) => answers[at]?.term === newest);
  if (leader !== undefined) context.endpoints.prefer(leader);
  return leader !== undefined;
}
