import { shortFailure } from "./connection-failures.ts";

/** The host of `host:port`; an IPv6 address comes without its brackets. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).replace(/^\[|\]$/g, "");
}

export function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(":") + 1));
}

/** Returns `address` with another port. */
export function withPort(address: string, port: number): string {
  return `${address.slice(0, address.lastIndexOf(":"))}:${port}`;
}

/** Whether a port at `host:port` listens on all addresses of its machine. */
export function isWildcardAddress(address: string): boolean {
  return ["0.0.0.0", "::", "0:0:0:0:0:0:0:0"].includes(hostOf(address));
}

/** Whether only this machine can reach `host:port`. */
export function isLoopback(address: string): boolean {
  return isThisMachine(hostOf(address));
}

/**
 * The domain of the nodes of `balsa/testcontainers`. In a network of containers, such a name is an
 * alias of its node. On the host it means loopback, as do all names below `localhost` (RFC 6761).
 */
export const TEST_CONTAINERS_DOMAIN = "testcontainers.localhost";
/** The domain of their second aliases. curl and gRPC's C library never ask DNS for the first. */
export const TEST_NETWORK_DOMAIN = "testcontainers.internal";

export function isTestContainer(host: string): boolean {
  return host.endsWith(`.${TEST_CONTAINERS_DOMAIN}`);
}

/** Testcontainers has a name of its own in this domain, which is not that of a node. */
export function isTestNetworkAlias(host: string): boolean {
  return host.endsWith(`.${TEST_NETWORK_DOMAIN}`) && host !== `host.${TEST_NETWORK_DOMAIN}`;
}

/** Returns a node's address or URL for a caller who has reached another node at `dialed`. */
export function addressFor(dialed: string, address: string): string {
  if (!isTestNetworkAlias(hostOf(dialed))) return address;
  return address.replace(`.${TEST_CONTAINERS_DOMAIN}:`, `.${TEST_NETWORK_DOMAIN}:`);
}

/**
 * Whether `host` is a loopback name or address. A socket may show an IPv4 address as an IPv6 one.
 */
export function isThisMachine(host: string): boolean {
  return host === "localhost" || host === "::1" || /^(::ffff:)?127(\.\d{1,3}){3}$/.test(host);
}

/** What to do when a node's own address does not lead to it. */
export const ADVERTISE_HINT =
  "a client must reach each node at the address that it advertises: forward one port for each " +
  'node, and set its advertise.client (docs/guide/deploy.md, "Forwarded ports")';

/** Builds the message and the hint for a node that cannot be reached at its advertised address. */
export function notReachable(
  node: string,
  address: string,
  reason: string,
): { readonly message: string; readonly hint: string } {
  const why = shortFailure(reason);
  const message = `${node} advertises ${address}, which cannot be reached from here: ${why}`;
  return { message, hint: ADVERTISE_HINT };
}

/** The headers by which a browser shows where a request comes from and goes to. */
interface SiteHeaders {
  readonly host?: string | undefined;
  readonly origin?: string | undefined;
}

/**
 * Returns the reason and the HTTP status for refusing a request that another web site may have
 * caused, or undefined if the request is safe. Any site can make a browser send requests here, and
 * `Origin` then names that site. A site can also point its own name at this machine (DNS
 * rebinding), and `Host` then has that name.
 */
export function crossSiteRefusal(
  { host = "", origin }: SiteHeaders,
  scheme: string,
  isOwnName: (name: string) => boolean,
): { readonly status: 403 | 421; readonly message: string } | undefined {
  const name = host.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");
  if (!isOwnName(name)) return { status: 421, message: `"${host}" is not this machine` };
  if (origin === undefined || origin === `${scheme}://${host}`) return undefined;
  return { status: 403, message: `the page of ${origin} may not ask here` };
}
