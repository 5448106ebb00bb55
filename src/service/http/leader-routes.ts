import type { IncomingMessage } from "node:http";
import {
  addressFor,
  hostOf,
  isLoopback,
  isTestContainer,
  isThisMachine,
  portOf,
  withPort,
} from "../../common/address.ts";
import { leaderIn } from "../../runtime/node-api.ts";
import type { ServiceContext } from "../context.ts";

/** The ways to the leader's HTTP port, each as `host:port`. */
interface LeaderRoutes {
  /** Where the caller is redirected. */
  readonly redirect: string;
  /** Where this node tries to pass on a shipper's append, in this order. */
  readonly forShippers: readonly string[];
  /** The same for any other append. It is empty if a redirect can name the leader. */
  readonly forOthers: readonly string[];
}

/**
 * Returns the ways to the leader, or undefined if this node knows none. A port that listens on all
 * addresses is advertised at the host of the client address. That host may be a balancer which does
 * not forward the port, so the host of the peer address is a second way.
 */
export async function leaderRoutes(
  { http, log, members }: ServiceContext,
  { headers: { host = "" }, socket }: IncomingMessage,
): Promise<LeaderRoutes | undefined> {
  const status = log.status();
  const { clientAddresses, clusterId, peerAddresses } = status;
  const leaderId = leaderIn(status);
  if (leaderId === undefined || leaderId === log.nodeId) return undefined;

  const leader = await members.ask(leaderId, clientAddresses.get(leaderId), clusterId);
  const advertised = leader.httpAddress;
  if (advertised === "") return undefined;

  const [name, port] = [hostOf(advertised), portOf(advertised)];
  // A caller of test containers may be unable to resolve the names that they advertise.
  const usual =
    isTestContainer(name) && isLoopback(host) ? `127.0.0.1:${port}` : addressFor(host, advertised);
  const direct = withPort(peerAddresses.get(leaderId) ?? advertised, port);
  if (direct === advertised || name !== hostOf(leader.clientAddress)) {
    return { redirect: usual, forShippers: [advertised], forOthers: [] };
  }

  const sharesHost = name === hostOf(clientAddresses.get(log.nodeId) ?? "");
  const sharesPort = sharesHost && port === portOf(http.address ?? "");
  const asked = hostOf(/:\d+$/.test(host) ? host : `${host}:`);
  // Only a caller that has bypassed the balancer is known to reach the nodes' own network.
  const isInside =
    asked === hostOf(peerAddresses.get(log.nodeId) ?? "") ||
    (sharesPort && (asked === socket.localAddress || isThisMachine(socket.localAddress ?? "")));
  return {
    redirect: sharesHost && asked !== name && isInside ? direct : usual,
    forShippers: sharesPort ? [direct, advertised] : [advertised, direct],
    forOthers: sharesPort ? [direct] : [],
  };
}
