import { notReachable } from "../../common/address.ts";
import type { Client, ClientOptions } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { parseAddress, parseDurationMs } from "../../runtime/config/quantity.ts";
import { variablesIn } from "../../runtime/config/variables.ts";
import type { Access } from "../../wire/tls/identity.ts";
import type { StatusRequest, WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { statusWithSegments } from "../../wire/answers/segment-pages.ts";
import { confirmUnlisted } from "../../wire/answers/unlisted-node.ts";
import type { ArgumentsOf, Flags } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { say } from "../output/terminal.ts";
import { tokenIn } from "./token-file.ts";
import { resolveEndpoints } from "./endpoints.ts";
import { inPlainWords, requireReachable } from "./reachability.ts";

/** The flags of every command that talks to a cluster. */
export const clusterFlags = {
  endpoints: {
    group: "Cluster:",
    describe:
      "Client addresses, host:port,… (default: $BALSA_ENDPOINTS, else `balsa context`, " +
      "else the local cluster of data/cluster.json, else 127.0.0.1:7101-7103)",
  },
  timeout: {
    read: parseDurationMs,
    default: "10s",
    group: "Cluster:",
    describe: "Give up after this long without progress: 500ms, 5s, 1m",
  },
  "tls-ca": {
    group: "Cluster:",
    describe: "Use TLS, with this file of the cluster's authority (or $BALSA_TLS_CA)",
  },
  "tls-cert": { group: "Cluster:", describe: "Your certificate (or $BALSA_TLS_CERT)" },
  "tls-key": { group: "Cluster:", describe: "Its private key (or $BALSA_TLS_KEY)" },
  "token-file": {
    group: "Cluster:",
    describe: "File with your token, instead of a certificate (or $BALSA_TOKEN_FILE)",
  },
} as const satisfies Flags;

/** The timeout is in milliseconds. */
export type ClusterArguments = ArgumentsOf<typeof clusterFlags>;

type Identity = Pick<ClientOptions, "tls" | "token">;

let given: Partial<ClusterArguments> = {};
let access: Promise<Access> | undefined;
/** The cluster that answered at the endpoints. The addresses that it names may lead elsewhere. */
let metClusterId: string | undefined;

/** Its nodes that are up, by those of their addresses that are no endpoints. */
let advertisers = new Map<string, string>();

/** Notes the flags of the command: all its calls have the same identity. */
export function useIdentityOf(args: Partial<ClusterArguments>): void {
  given = args;
  warnOfMistypedVariables();
  if (args.tlsKey !== undefined && !(args.tlsCa ?? args.tlsCert ?? process.env["BALSA_TLS_CA"]))
    say("warning: --tls-key has no effect without --tls-ca and --tls-cert: TLS is not used");
}

/** With a mistyped `BALSA_ENDPOINTS`, a command would reach the local cluster without a word. */
function warnOfMistypedVariables(): void {
  for (const { name, meaning } of variablesIn(process.env))
    if (meaning.type === "unknown" && meaning.isMistyped)
      say(`balsa: ${name}: is ignored: ${meaning.message}`);
}

/** How the command identifies itself: flags, else variables. */
export function clientIdentity(args: Partial<ClusterArguments> = given): Identity {
  const { BALSA_TLS_CA, BALSA_TLS_CERT, BALSA_TLS_KEY, BALSA_TOKEN_FILE } = process.env;
  const ca = args.tlsCa ?? (BALSA_TLS_CA || undefined);
  const cert = args.tlsCert ?? (BALSA_TLS_CERT || undefined);
  const key = args.tlsKey ?? (BALSA_TLS_KEY || undefined);
  const tokenFile = args.tokenFile ?? (BALSA_TOKEN_FILE || undefined);
  if (ca === undefined && args.tlsCert !== undefined)
    throw invalidValue("--tls-cert", "needs --tls-ca, the authority of the cluster");
  if (ca !== undefined && (cert === undefined) !== (key === undefined))
    throw invalidValue("--tls-cert", "a certificate and its --tls-key belong together");
  return {
    tls: ca === undefined ? undefined : { ca, cert, key },
    token: tokenFile === undefined ? undefined : tokenIn(tokenFile),
  };
}

/**
 * For calls without a client, which only the cluster at the endpoints may serve.
 * @throws LogError INVALID_ARGUMENT for a file that is no use
 */
export function clusterAccess(): Promise<Access> {
  access ??= (async () => {
    const { accessOf } = await import("../../wire/tls/identity.ts");
    return {
      ...(await accessOf(clientIdentity())),
      get clusterId(): string | undefined {
        return metClusterId;
      },
      explain: explainAdvertised,
    };
  })();
  return access;
}

/** Names the advertised address as the cause when a node is up and cannot be reached there. */
export function explainAdvertised(address: string, error: LogError): LogError {
  const nodeId = advertisers.get(address);
  if (nodeId === undefined || error.code !== "UNAVAILABLE") return error;
  const { message, hint } = notReachable(nodeId, address, error.message);
  return new LogError(error.code, message, { hint: error.hint ?? hint, cause: error });
}

/** How long a failed command looks for the reason. */
const DIAGNOSIS_TIMEOUT_MS = 2_000;

/** Runs `use` with a client, once at least one node of the cluster accepts connections. */
export async function withClient<T>(
  args: ClusterArguments,
  use: (client: Client) => Promise<T>,
  usedLog: () => LogId | undefined = () => undefined,
): Promise<T> {
  const endpoints = resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const { connect } = await import("../../client/index.ts");
  try {
    const retry = { maxElapsedMs: args.timeout };
    await using client = await connect(
      { endpoints, retry, clusterId: metClusterId, ...clientIdentity() },
      { timeoutMs: args.timeout },
    );
    return await use(client);
  } catch (thrown) {
    throw await explained(thrown, endpoints, usedLog());
  }
}

/**
 * The error that names the reason. The client reports the last address that it tried, which may be
 * that of a node that is down; if the other nodes know no leader, that is the reason.
 */
async function explained(
  thrown: unknown,
  endpoints: readonly string[],
  logId: LogId | undefined,
): Promise<unknown> {
  if (!(thrown instanceof LogError) || thrown.outcome === "unknown") return thrown;
  if (thrown.code !== "UNAVAILABLE" && thrown.code !== "TIMEOUT") return thrown;
  try {
    const nodes = await askStatus(endpoints, DIAGNOSIS_TIMEOUT_MS, logId);
    if (nodes.some(({ role }) => role === "leader")) return thrown;
    const up = nodes.filter(({ role }) => role !== "down").map(({ nodeId }) => nodeId);
    const message = `no node leads: ${up.join(", ")} of ${nodes.length} up`;
    const voters = nodes.filter(({ role }) => role !== "learner").length;
    return new LogError("NO_QUORUM", message, {
      hint: `${Math.floor(voters / 2) + 1} of ${voters} must be up`,
      cause: thrown,
    });
  } catch (reason) {
    // No node answers. The reason of this call is more precise than that of the client.
    const isPrecise = reason instanceof LogError && reason.code === "UNAVAILABLE";
    return isPrecise && thrown.code === "UNAVAILABLE" ? reason : thrown;
  }
}

type Nodes = readonly WireNodeStatus[];

/**
 * The status of all nodes, without their segments.
 * @throws LogError of the last endpoint when none answers
 */
export async function askStatus(
  endpoints: readonly string[],
  timeoutMs: number,
  logId?: LogId,
): Promise<Nodes> {
  return (await askAll(endpoints, timeoutMs, { cluster: true, brief: true }, logId)).nodes;
}

/** As {@link askStatus}, with all segments: its cost grows with the log. */
export function askFullStatus(
  endpoints: readonly string[],
  timeoutMs: number,
  logId?: LogId,
): Promise<Nodes> {
  let asked = endpoints;
  return statusWithSegments(async (request) => {
    const answer = await askAll(asked, timeoutMs, request, logId);
    asked = [answer.endpoint];
    return answer;
  });
}

interface StatusAnswer {
  readonly endpoint: string;
  readonly nodes: Nodes;
}

/**
 * Asks all endpoints at once. Returns the first answer that knows a leader, else any answer. So a
 * paused node does not delay the command.
 */
async function askAll(
  endpoints: readonly string[],
  timeoutMs: number,
  request: StatusRequest,
  logId: LogId | undefined,
): Promise<StatusAnswer> {
  const { callNode } = await import("../../wire/grpc/calls.ts");
  const { logService } = await import("../../wire/protos.ts");
  const caller = { ...(await clusterAccess()), clusterId: undefined, logId };
  const answer = await new Promise<StatusAnswer>((resolve, reject) => {
    let open = endpoints.length;
    let withoutLeader: StatusAnswer | undefined;
    let failure: unknown;
    const settle = () => {
      if (--open > 0) return;
      if (withoutLeader !== undefined) resolve(withoutLeader);
      else reject(LogError.from(failure));
    };
    for (const endpoint of endpoints)
      callNode(endpoint, logService().Status, request, timeoutMs, caller).then(
        ({ nodes }) => {
          if (nodes.some(({ role }) => role === "leader")) resolve({ endpoint, nodes });
          withoutLeader = { endpoint, nodes };
          settle();
        },
        async (thrown: unknown) => {
          failure = await inPlainWords(
            endpoint,
            LogError.from(thrown),
            clientIdentity().tls !== undefined,
          );
          settle();
        },
      );
  });
  metClusterId = answer.nodes.find(({ clusterId }) => clusterId !== "")?.clusterId;
  advertisers = new Map(
    answer.nodes
      .filter(({ clientAddress, role }) => role !== "down" && !endpoints.includes(clientAddress))
      .map(({ clientAddress, nodeId }) => [clientAddress, nodeId]),
  );
  return answer;
}

/** The node that leads. Of two that claim to, the one with the higher term is right. */
export function leaderOf(nodes: Nodes): WireNodeStatus | undefined {
  const leading = nodes.filter(({ role }) => role === "leader");
  return leading.toSorted((a, b) => b.term - a.term)[0];
}

/**
 * Client address of the node that `flag` names; `host:port` stays as it is.
 * @throws Failure when the cluster has no such node
 */
export async function addressOfNode(
  flag: string,
  node: string,
  args: ClusterArguments,
): Promise<string> {
  if (node.includes(":")) return parseAddress(node);
  const endpoints = resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const nodes = await askStatus(endpoints, args.timeout);
  const found = nodes.find(({ nodeId }) => nodeId === node);
  if (found !== undefined && found.clientAddress !== "") return found.clientAddress;
  confirmUnlisted(nodes, node);
  const names = nodes.map(({ nodeId }) => nodeId).join(", ");
  throw invalidValue(flag, `there is no node "${node}"`, `nodes: ${names}`);
}
