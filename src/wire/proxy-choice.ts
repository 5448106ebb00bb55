import { BlockList, isIP } from "node:net";
import { unescape } from "node:querystring";
import { hostOf, isLoopback, isTestContainer, isTestNetworkAlias } from "../common/address.ts";

export interface HttpProxy {
  /** The proxy's `host:port`. */
  readonly address: string;
  /** The `user:password` of its URL, or "" if it has none. */
  readonly credentials: string;
}

/**
 * Returns the HTTP proxy that the environment names for a client's calls to `address`. A loopback
 * address has none: the proxy would connect to its own machine, and see the token in plain text.
 */
export function proxyOf(address: string, env = process.env): HttpProxy | undefined {
  const named = env["grpc_proxy"] || env["https_proxy"] || env["http_proxy"] || "";
  const host = hostOf(address);
  const isLocal = isLoopback(address) || isTestContainer(host) || isTestNetworkAlias(host);
  if (!URL.canParse(named) || isLocal || isExcepted(host, env)) return undefined;
  const { protocol, hostname, port, username, password } = new URL(named);
  if (protocol !== "http:") return undefined;
  const credentials = unescape(password === "" ? username : `${username}:${password}`);
  return { address: `${hostname}:${port || 80}`, credentials };
}

/** Whether `host` is reached directly, by the rules of curl or by those of grpc-js. */
function isExcepted(host: string, env: NodeJS.ProcessEnv): boolean {
  const lowerCase = env["no_grpc_proxy"] || env["no_proxy"];
  // For grpc-js any ending of the host counts, and other gRPC clients share these variables.
  if (lowerCase && lowerCase.split(",").some((ending) => host.endsWith(ending))) return true;
  const list = lowerCase || env["NO_PROXY"] || "";
  const covers = isIP(host) === 0 ? isInDomain : isInNetwork;
  return list === "*" || list.split(/[\s,]+/).some((entry) => covers(host, entry));
}

function isInDomain(host: string, domain: string): boolean {
  const dotted = (name: string) => `.${name.toLowerCase().replace(/^\.|\.$/g, "")}`;
  return dotted(host).endsWith(dotted(domain));
}

/** `network` is one IP address, or a range in CIDR notation. */
function isInNetwork(ip: string, network: string): boolean {
  const [family, allBits] = isIP(ip) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const [, first = "", bits = allBits] = /^([^/]*)(?:\/(\d+))?$/.exec(network) ?? [];
  if (isIP(first) !== isIP(ip) || Number(bits) > allBits) return false;
  const range = new BlockList();
  range.addSubnet(first, Number(bits), family);
  return range.check(ip, family);
}
