import type { PeerHandler, PeerIdentity } from "./peer-transport.ts";

/**
 * Decides whether a node serves a call or a stream of `caller`, and returns the reason if it does
 * not. Handshakes need no admission, so that a node can find out that it is not a member.
 */
export function checkCaller(handler: PeerHandler, caller: PeerIdentity): string | undefined {
  if (handler.isMember(caller.nodeId)) return handler.checkPeer(caller, false);
  handler.strangerCalled?.();
  return `${caller.nodeId} is not a member`;
}
