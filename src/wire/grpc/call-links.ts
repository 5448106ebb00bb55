// This file finds the TCP connection of a server's call, which HTTP/2 and TLS hide.
import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import type { CallLink } from "../call-network.ts";
import { handleOf, streamOf } from "./grpc-internals.ts";

const links = new WeakMap<Http2Session, CallLink>();

export function addLink(session: Http2Session, tcp: Socket): void {
  links.set(session, { isBlocked: () => (handleOf(tcp)?.writeQueueSize ?? 0) > 0 });
}

/** Returns undefined if the call has ended. */
export function linkOf(call: object): CallLink | undefined {
  const { session } = streamOf(call);
  return session && links.get(session);
}
