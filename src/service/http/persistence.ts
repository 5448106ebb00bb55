import type { IncomingMessage, ServerResponse } from "node:http";
import { FIRST_CALL_TIMEOUT_MS } from "../../common/limits.ts";
import type { Connection, Connections } from "../../wire/ports/connections.ts";
import type { TlsCredentials } from "../../wire/tls/tls.ts";

/**
 * How long a connection may be idle. nginx and the balancers of clouds keep one for up to ten
 * minutes. They must be the ones who close it, or a POST could meet a closing connection.
 */
export const KEEP_ALIVE_MS = 620_000;

/** How many requests may wait behind the one that is being served (pipelining). */
const MAX_PIPELINED = 32;

/** A connection of the HTTP port, which carries one request after the other (RFC 9112, 9.3). */
export class PersistentConnection {
  readonly connection: Connection;
  readonly #connections: Connections;
  readonly #tls: TlsCredentials | undefined;
  readonly #handshakeAuthority: string | undefined;
  #answered = 0;
  #pipelined = 0;
  #isKept = false;

  constructor(connections: Connections, connection: Connection, tls?: TlsCredentials) {
    this.#connections = connections;
    this.#tls = tls;
    this.#handshakeAuthority = authorityOf(tls);
    this.connection = connection;
    connection.socket.setNoDelay(true);
    // A full port must replace an idle connection before a new one, which has had no time to speak.
    connections.idleFor(connection, FIRST_CALL_TIMEOUT_MS);
  }

  get isNew(): boolean {
    return this.#answered === 0;
  }

  /** Calls `serve` when all earlier requests are answered, so that appends keep their order. */
  inTurn(request: IncomingMessage, response: ServerResponse, serve: () => void): void {
    if (response.socket !== null) return this.#begin(request, response, serve);

    // This answer is behind the last one, so it is never sent. But Node.js stops reading from a
    // connection when unsent answers pile up, which limits the memory.
    if (this.#pipelined === MAX_PIPELINED) return void response.writeHead(503).end();
    if (++this.#pipelined === MAX_PIPELINED) closeAfter(response);

    // Node.js has not finished with the earlier response when it emits this event.
    response.once("socket", () =>
      queueMicrotask(() => {
        this.#pipelined--;
        this.#begin(request, response, serve);
      }),
    );
  }

  /** Keeps the connection open until the current request is answered, however long that takes. */
  keep(): void {
    this.#isKept = true;
    this.#connections.use(this.connection, true);
  }

  #begin(request: IncomingMessage, response: ServerResponse, serve: () => void): void {
    // The connection is ending, so this request would never get its answer.
    if (!request.socket.writable) return;
    // A caller of HTTP/1.0 may take the end of the connection for the end of the answer.
    if (request.httpVersion === "1.0" || this.#mayBeCut()) closeAfter(response);

    // Unless the request is kept, its client has a fixed time to take the answer.
    this.#connections.idleFor(this.connection, FIRST_CALL_TIMEOUT_MS);
    response.once("finish", () => {
      if (this.#isKept) this.#connections.release(this.connection);
      this.#isKept = false;
      this.#answered++;
      // Node.js closes an idle connection by itself. This limit is for one that sends a trickle.
      this.#connections.idleFor(this.connection, KEEP_ALIVE_MS + FIRST_CALL_TIMEOUT_MS);
    });
    serve();
  }

  /**
   * Whether this connection may soon be cut without notice. A full port replaces idle connections,
   * so a crowded one keeps no further ones. And an authority that this node has left may be the
   * next thing to go. A renewal ends no other connection, or all would need a handshake at once.
   */
  #mayBeCut(): boolean {
    if (this.#handshakeAuthority !== authorityOf(this.#tls)) return true;
    return this.isNew && this.#connections.isCrowded(this.connection.address);
  }
}

/** Identifies the authority that has signed this node's certificate. */
function authorityOf(tls: TlsCredentials | undefined): string | undefined {
  return (tls?.issuers?.intermediates[0] ?? tls?.issuers?.root)?.fingerprint256;
}

/** Announces that the connection ends with this response. No later request on it is served. */
export function closeAfter(response: ServerResponse): void {
  response.setHeader("connection", "close");
}
