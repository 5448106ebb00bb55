import type { PeerTransport } from "../../src/transport/peer-transport.ts";

/** Wraps `transport`, and replaces the methods that `otherwise` has. */
export function delegating(
  transport: PeerTransport,
  otherwise: Partial<PeerTransport>,
): PeerTransport {
  return {
    start: (handler) => transport.start(handler),
    send: (to, message) => transport.send(to, message),
    closeStreams: (to) => transport.closeStreams(to),
    introduceAgain: () => transport.introduceAgain(),
    meet: (peer, ours, timeoutMs) => transport.meet(peer, ours, timeoutMs),
    contact: (address, ours, timeoutMs) => transport.contact(address, ours, timeoutMs),
    fetch: (peer, request, timeoutMs) => transport.fetch(peer, request, timeoutMs),
    fetchPiece: (peer, request, timeoutMs) => transport.fetchPiece(peer, request, timeoutMs),
    installSnapshot: (to, source, signal) => transport.installSnapshot(to, source, signal),
    close: () => transport.close(),
    ...otherwise,
  };
}
