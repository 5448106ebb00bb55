import { setMaxListeners } from "node:events";
import { createConnection, isIP, type LookupFunction } from "node:net";
import { isFailure, REFUSED } from "../../common/connection-failures.ts";
import { hostOf, isThisMachine, portOf } from "../../common/address.ts";
import { reasonOf } from "../../common/error-reasons.ts";
import { copyError, LogError } from "../../common/errors.ts";
import { lookUp } from "../../wire/name-lookup.ts";
import { proxyOf } from "../../wire/proxy-choice.ts";
import { EXIT, Failure } from "../failure.ts";
import { findProject, projectAbove } from "./project.ts";

const CONNECT_TIMEOUT_MS = 2_000;
/** The limit for the start of the process that looks names up, which a busy machine delays. */
const LOOKUP_START_TIMEOUT_MS = 30_000;

/**
 * Checks that a node listens, or the proxy in front of it. Without this check a wrong port is
 * reported only after all retries of the client.
 * @throws Failure when nothing listens at any endpoint
 */
export async function requireReachable(endpoints: readonly string[]): Promise<void> {
  const reached = new AbortController();
  setMaxListeners(0, reached.signal);
  const attempts = endpoints.map(async (endpoint) => {
    const proxy = proxyOf(endpoint)?.address;
    const reason = await connectError(proxy ?? endpoint, reached.signal);
    const place = proxy === undefined ? endpoint : `${endpoint} through the proxy ${proxy}`;
    if (reason !== undefined) throw new Error(`${place}: ${reason}`);
  });

  try {
    await Promise.any(attempts);
    // An attempt that hangs would delay the exit.
    reached.abort();
  } catch (thrown) {
    const reasons = (thrown as AggregateError).errors.map((error) => (error as Error).message);
    const above = projectAbove();
    const where = above === undefined ? "" : `in ${above}, `;
    const step =
      findProject()?.file !== undefined
        ? "`balsa cluster restart` starts nodes that are down; --endpoints names another cluster"
        : "`balsa cluster up` starts a cluster; --endpoints names another one";
    throw new Failure(
      EXIT.cannotConnect,
      "UNAVAILABLE",
      `cannot connect to ${reasons.join("; ")}`,
      where + step,
    );
  }
}

/** Returns a DNS lookup that `signal` cancels, so that a slow one does not delay the exit. */
function lookupUntil(signal: AbortSignal): LookupFunction {
  return (host, _options, done) =>
    void lookUp(host, signal).then(
      (addresses) => done(null, addresses),
      (error: Error) => done(error, []),
    );
}

/** Waits until lookups can run, if `host` needs one. That delay is not a node's fault. */
async function lookupsStarted(host: string, signal: AbortSignal): Promise<void> {
  if (isIP(host) !== 0 || isThisMachine(host)) return;
  // An IP address needs no name server, so the answer comes as soon as the process runs.
  await lookUp("0.0.0.0", signal).catch(() => undefined);
}

/** Returns why a connection to the address fails, or undefined if something listens there. */
export function connectError(endpoint: string, signal?: AbortSignal): Promise<string | undefined> {
  return new Promise((resolve) => {
    const ended = new AbortController();
    const host = hostOf(endpoint);
    const started = lookupsStarted(host, ended.signal);
    const socket = createConnection({
      host,
      port: portOf(endpoint),
      lookup: lookupUntil(ended.signal),
      autoSelectFamily: true,
    });

    const settle = (reason: string | undefined) => {
      socket.destroy();
      ended.abort();
      resolve(reason);
    };

    socket.setTimeout(LOOKUP_START_TIMEOUT_MS, () => settle("no answer"));
    void started.then(() => socket.setTimeout(CONNECT_TIMEOUT_MS));
    signal?.addEventListener("abort", () => settle("no answer"), { signal: ended.signal });
    socket.once("connect", () => settle(undefined));
    socket.once("error", (error: NodeJS.ErrnoException) => settle(describeSocketError(error)));
  });
}

function describeSocketError({ code, message }: NodeJS.ErrnoException): string {
  if (code === "ECONNREFUSED") return REFUSED;
  if (code === "ENOTFOUND") return "no such host";
  return code ?? message;
}

/** Adds the address to the error of a node that is unavailable, unless the message has it. */
export function namingAddress(address: string, error: LogError): LogError {
  if (error.code !== "UNAVAILABLE" || error.message.includes(address)) return error;
  return copyError(error, { message: `${address}: ${error.message}` });
}

/** Rewrites a connection error of grpc-js in plain words, and adds the address. */
export async function connectErrorText(
  endpoint: string,
  error: LogError,
  withTls: boolean,
): Promise<LogError> {
  const { message, cause } = error;
  if (isFailure(message, "refused")) {
    return new LogError("UNAVAILABLE", `${endpoint}: ${REFUSED}`, { cause });
  }

  const closed = isFailure(message, "closed", "reset") || reasonOf(error) === "closedInHandshake";
  if (closed && !withTls && (await usesTls(endpoint))) {
    return new LogError("UNAVAILABLE", `${endpoint} uses TLS`, {
      hint: "name the authority of the cluster with --tls-ca or BALSA_TLS_CA",
      cause,
    });
  }
  if (closed && withTls) {
    return new LogError("UNAVAILABLE", `${endpoint} closes the connection`, {
      hint: "is this the port for clients? The one for nodes refuses them",
      cause,
    });
  }
  if (closed) {
    return new LogError("UNAVAILABLE", `${endpoint} closes the connection`, {
      hint: "a forwarded port or a balancer does that when the node behind it is down",
      cause,
    });
  }

  if (!isFailure(message, "otherProtocol")) return namingAddress(endpoint, error);
  return new LogError("UNAVAILABLE", `${endpoint} is not the client port of a Balsa node`, {
    hint: "the client ports of a local cluster are 7101 to 7103: `balsa cluster status`",
    cause,
  });
}

async function usesTls(endpoint: string): Promise<boolean> {
  if (proxyOf(endpoint) !== undefined) return false;
  const { connect: connectTls } = await import("node:tls");
  return new Promise((resolve) => {
    const [host, port] = [hostOf(endpoint), portOf(endpoint)];
    // The certificate need not be checked, because no data is sent and the result only explains an
    // error.
    const socket = connectTls({ host, port, rejectUnauthorized: false, ALPNProtocols: ["h2"] });
    const settle = (answer: boolean) => {
      socket.destroy();
      resolve(answer);
    };
    socket.setTimeout(CONNECT_TIMEOUT_MS, () => settle(false));
    socket.once("secureConnect", () => settle(true)).once("error", () => settle(false));
  });
}
