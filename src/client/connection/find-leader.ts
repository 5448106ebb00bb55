import { Scope } from "../../common/scope.ts";
import type { ClientContext } from "./calls.ts";
import type { LeaderInfo } from "./endpoints.ts";
import { MAX_BUDGET_WAIT_MS } from "./retries.ts";

/** The timeout of a status request. A healthy node answers from memory, and needs far less time. */
const ASK_TIMEOUT_MS = 500;

/**
 * Asks one node whether it has taken over from a leader that has stopped answering. The request
 * uses up some of the client's retry budget, to prevent a burst of such requests. A burst could
 * arise because one overloaded node may lead many logs, and the client asks once for each log.
 */
export async function askIfLeader(
  context: ClientContext,
  address: string,
  signal: AbortSignal,
): Promise<LeaderInfo | undefined> {
  const { binding, retryBudget } = context;
  const request = { log: binding.key, isLasting: false, maxWaitMs: MAX_BUDGET_WAIT_MS };
  await retryBudget.turn(request, signal);
  const leader = signal.aborted ? undefined : await ask(context, address, signal);
  if (leader !== undefined) retryBudget.succeeded();
  return leader;
}

/** Asks one node whether it leads the log. A failed call counts as "no". */
async function ask(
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

/**
 * Asks all nodes whether they lead the log, and sends later reads to the leader. Returns whether a
 * leader was found.
 */
export async function switchToLeader(
  context: ClientContext,
  signal: AbortSignal,
): Promise<boolean> {
  const addresses = [...context.endpoints.addresses];
  const answers = await Promise.all(addresses.map((one) => ask(context, one, signal)));
  const newest = Math.max(...answers.map((answer) => answer?.term ?? 0));
  const leader = addresses.find((_, at) => answers[at]?.term === newest);
  if (leader !== undefined) context.endpoints.prefer(leader);
  return leader !== undefined;
}
