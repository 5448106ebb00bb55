import { once } from "node:events";
import {
  Agent,
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request as plainRequest,
} from "node:http";
import { Agent as SecureAgent, request as secureRequest } from "node:https";
import type { Socket } from "node:net";
import { json } from "node:stream/consumers";
import { checkServerIdentity, type TLSSocket } from "node:tls";
import { isLoopback } from "../../common/address.ts";
import { LogError, type Outcome } from "../../common/errors.ts";
import type { Scheduler } from "../../common/ports.ts";
import { Scope, within } from "../../common/scope.ts";
import { nameOf } from "../../wire/tls/certificates.ts";
import type { TlsCredentials } from "../../wire/tls/tls.ts";

/** Marks a request that a follower has passed on, so that no node passes it on again. */
export const RELAYED = "balsa-relayed";

const CONNECT_TIMEOUT_MS = 3000;
/** How long the leader may neither take a part of the body nor answer. */
const LEADER_SILENCE_MS = 30_000;

/** The headers that concern only the connection between the shipper and this node. */
const OWN_HEADERS =
  /^(host|origin|connection|keep-alive|expect|content-length|transfer-encoding|upgrade)$/;

/**
 * This node has admitted the caller, so these statuses of the leader mean that the nodes are set up
 * differently. A shipper must keep its records until that is corrected.
 */
const NOT_ADMITTED: ReadonlySet<number> = new Set([401, 403, 421]);

interface RelayOptions {
  readonly scheduler: Scheduler;
  readonly tls?: TlsCredentials | undefined;
  readonly agent: Agent;
}

/**
 * How long an unused connection to the leader is kept. A request on the connection to a machine
 * that has vanished has an unknown outcome, so only a steady stream of requests reuses one.
 */
const REUSE_MS = 1000;

/** Returns a pool of connections to the leader. It uses no proxy, whatever the environment says. */
export function relayAgent(tls: TlsCredentials | undefined): Agent {
  const options = { keepAlive: true, timeout: REUSE_MS };
  return tls === undefined
    ? new Agent(options)
    : new SecureAgent({ ...options, maxCachedSessions: 0 });
}

interface LeaderAnswer {
  readonly status: number;
  readonly retryAfter: string | undefined;
  readonly body: object;
}

/**
 * Passes an append on to the leader, because shippers do not follow redirects. The request has the
 * caller's token and not this node's certificate, so it has exactly the caller's rights.
 */
export class Relay implements Disposable {
  readonly #url: string;
  readonly #options: RelayOptions;
  readonly #outgoing: ClientRequest;
  readonly #scope = new Scope();
  readonly #answer: Promise<IncomingMessage>;

  constructor(url: string, leaderId: string, headers: IncomingHttpHeaders, options: RelayOptions) {
    const { tls } = options;
    const { host, hostname } = new URL(url);
    const isLocal = isLoopback(`${hostname}:0`);
    if (tls === undefined && headers.authorization !== undefined && !isLocal) {
      throw new LogError("UNAVAILABLE", `a token reaches the leader at ${host} only over TLS`, {
        hint: "give the nodes certificates",
      });
    }

    const passed = Object.entries(headers).filter(([name]) => !OWN_HEADERS.test(name));

    this.#url = url;
    this.#options = options;
    this.#outgoing = (tls === undefined ? plainRequest : secureRequest)(url, {
      method: "POST",
      headers: { ...Object.fromEntries(passed), [RELAYED]: "1" },
      agent: options.agent,
      ca: tls?.options.ca,
      // The leader's certificate need not have the address at which its HTTP port listens.
      checkServerIdentity: (name, certificate) =>
        nameOf(certificate.subjectaltname) === `balsa:node:${leaderId}`
          ? undefined
          : checkServerIdentity(name, certificate),
    });
    this.#outgoing.on("error", (cause) =>
      this.#scope.end(new LogError("UNAVAILABLE", cause.message, { cause })),
    );
    this.#answer = new Promise((resolve) => this.#outgoing.once("response", resolve));
  }

  /** @throws LogError UNAVAILABLE, before anything is sent */
  async connect(): Promise<void> {
    const { tls } = this.#options;
    const connecting = async (): Promise<void> => {
      const [socket] = (await once(this.#outgoing, "socket")) as [Socket];
      if (this.#outgoing.reusedSocket) return;

      await once(socket, tls === undefined ? "connect" : "secureConnect");
      const verdict = tls?.judge(socket as TLSSocket);
      if (typeof verdict === "string") throw new Error(verdict);
    };
    await this.#awaitLeader(connecting(), CONNECT_TIMEOUT_MS, "failed");
  }

  /**
   * Sends the body at the leader's pace. A leader that refuses it answers before its end.
   * @throws LogError with an unknown outcome
   */
  async send(chunks: AsyncIterable<Buffer>): Promise<LeaderAnswer> {
    const outgoing = this.#outgoing;
    const wait = <T>(step: Promise<T>) => this.#awaitLeader(step, LEADER_SILENCE_MS, "unknown");

    let isAnswered = false;
    void this.#answer.then(() => (isAnswered = true));
    for await (const chunk of chunks) {
      if (isAnswered) break;
      await wait(new Promise((written) => outgoing.write(chunk, written)));
    }
    // The end of a body that is incomplete must never reach the leader.
    if (!isAnswered) outgoing.end();

    const answer = await wait(this.#answer);
    const body = (await wait(json(answer))) as object;
    const status = answer.statusCode ?? 0;
    if (NOT_ADMITTED.has(status)) return { status: 503, retryAfter: "1", body };
    return { status, retryAfter: answer.headers["retry-after"], body };
  }

  async #awaitLeader<T>(step: Promise<T>, timeoutMs: number, outcome: Outcome): Promise<T> {
    using scope = new Scope().follow(this.#scope.signal).limit(this.#options.scheduler, timeoutMs);
    try {
      return await within(scope.signal, step);
    } catch (cause) {
      const leader = new URL(this.#url).host;
      const message = `the leader at ${leader} does not answer: ${LogError.from(cause).message}`;
      throw new LogError("UNAVAILABLE", message, { outcome, cause });
    }
  }

  [Symbol.dispose](): void {
    this.#outgoing.destroy();
  }
}
