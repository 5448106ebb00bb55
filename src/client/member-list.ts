import type { ClientContext } from "./calls.ts";
import { Scope, sleep } from "./scope.ts";

/** How often a client asks who the members are, and how long each may take to answer. */
const MEMBERS_EVERY_MS = 10_000;
const MEMBERS_TIMEOUT_MS = 1000;
/** A node that only says that it listens everywhere. */
const ANY_ADDRESS = /^(0\.0\.0\.0|\[::\]):/;
/** Many clients make one call, and close. */
const FIRST_MEMBERS_MS = 500;

/**
 * Keeps the members' addresses up to date until the client closes: one day all those that it was
 * given may have been replaced. The nodes are asked in turn, because one that was removed or cut
 * off repeats its old list for ever.
 */
export async function followMembers(context: ClientContext): Promise<void> {
  const { closing, view } = context;
  let delayMs = FIRST_MEMBERS_MS;
  let asked: string | undefined;
  while (await isOpenAfter(delayMs, context)) {
    delayMs = MEMBERS_EVERY_MS;
    const { addresses } = view;
    const first =
      asked === undefined ? addresses.indexOf(view.anyMember()) : addresses.indexOf(asked) + 1;
    for (asked of [...addresses.slice(first), ...addresses.slice(0, first)]) {
      // An older node does not know the call; one that is down may be replaced by now.
      const members = await membersBy(context, asked).catch(() => undefined);
      if (closing.aborted) return;
      if (members === undefined) continue;
      view.learned(members);
      break;
    }
  }
}

/** Any node may add addresses. Only a leader knows that one is not needed any more. */
async function membersBy(context: ClientContext, address: string): Promise<readonly string[]> {
  const { binding, closing, scheduler, view } = context;
  using scope = new Scope()
    .follow(closing)
    .limit(scheduler, MEMBERS_TIMEOUT_MS, binding.congestion(address));
  const channel = await binding.channel(address, scope.signal);
  const { members } = await channel.unary("Members", {}, scope.signal);
  const named = members
    .map(({ clientAddress }) => clientAddress)
    .filter((one) => one !== "" && !ANY_ADDRESS.test(one));
  const isKept = (known: string) => named.includes(known) || view.endpoints.includes(known);
  if (view.addresses.every(isKept)) return named;
  const { nodes } = await channel.unary("Status", { cluster: false, brief: true }, scope.signal);
  return nodes[0]?.role === "leader" ? named : [...view.addresses, ...named];
}

/** Does not keep the process alive. */
async function isOpenAfter(
  delayMs: number,
  { background, closing }: ClientContext,
): Promise<boolean> {
  await sleep(background, delayMs, closing).catch(() => undefined);
  return !closing.aborted;
}
