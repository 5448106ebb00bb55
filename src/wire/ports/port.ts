import { type AddressInfo, createServer, isIP, type Server } from "node:net";
import { FatalError } from "../../common/errors.ts";
import { isError, messageOf } from "../../common/realms.ts";
import { lookUp } from "../name-lookup.ts";
import type { Connection, Connections } from "./connections.ts";

/** Where a port listens. */
export interface PortAddress {
  /** The address as `host:port`. Port 0 picks a free port, and an empty host means loopback. */
  readonly listen: string;
  /** Who connects to the port, for use in error messages. An example is `clients`. */
  readonly purpose: string;
}

interface PortOptions extends PortAddress {
  readonly connections: Connections;
  /** Serves an accepted connection. */
  readonly serve: (connection: Connection) => void;
  /** The backlog of the listening socket. The default is {@link MAX_BACKLOG}. */
  readonly backlog?: number;
}

/**
 * How many connections the system may complete before the node accepts them. Beyond that, the
 * system drops the packets of all new callers, who then retry only after a second.
 */
const MAX_BACKLOG = 4096;

/** A TCP port that limits its connections and hands them to a server. */
export class Port {
  /** The `host:port` on which this port listens. */
  readonly address: string;
  readonly #servers: readonly Server[];
  readonly #connections: Connections;

  private constructor(address: string, servers: readonly Server[], connections: Connections) {
    this.address = address;
    this.#servers = servers;
    this.#connections = connections;
  }

  /**
   * @throws FatalError "io" when another program has the port, "config" when the address is
   *   unusable
   */
  static async open(options: PortOptions): Promise<Port> {
    try {
      return await Port.#open(options);
    } catch (thrown) {
      throw explain(options, thrown);
    }
  }

  /** Accepts no more connections; resolves when all have ended. */
  async stopListening(): Promise<void> {
    // `close` fails only when it was called before.
    const ended = this.#servers.map(
      (server) => new Promise<void>((resolve) => server.close(() => resolve())),
    );
    await Promise.all(ended);
  }

  /** Stops listening, and ends every connection. */
  async close(): Promise<void> {
    const ended = this.stopListening();
    this.#connections.closeAll();
    await ended;
  }

  static async #open(options: PortOptions): Promise<Port> {
    const colon = options.listen.lastIndexOf(":");
    const host = options.listen.slice(0, Math.max(0, colon)) || "127.0.0.1";
    const name = host.replace(/^\[(.*)\]$/, "$1");
    const found = isIP(name) > 0 ? [name] : await addressesOf(name);

    const servers: Server[] = [];
    let port = Number(options.listen.slice(colon + 1));
    let unavailable: unknown;
    // `localhost` may have two addresses; both get the same port.
    for (const address of found) {
      try {
        const server = await listening(options, address, port);
        port = (server.address() as AddressInfo).port;
        servers.push(server);
      } catch (thrown) {
        unavailable = thrown;
        // `localhost` may have an IPv6 address on a machine without IPv6.
        if (codeOf(thrown) === "EADDRNOTAVAIL") continue;
        for (const server of servers) server.close();
        throw thrown;
      }
    }

    if (servers.length === 0) throw unavailable;
    return new Port(`${host}:${port}`, servers, options.connections);
  }
}

async function addressesOf(name: string): Promise<readonly string[]> {
  const found = await lookUp(name, new AbortController().signal);
  return [...new Set(found.map(({ address }) => address))];
}

function listening(options: PortOptions, host: string, port: number): Promise<Server> {
  const { connections, serve, backlog = MAX_BACKLOG } = options;
  // A connection may have to wait for its handshake, and TLS must then find its bytes unread.
  const server = createServer({ pauseOnConnect: connections.isSecured }, (socket) =>
    connections.admit(socket, serve),
  );
  return new Promise((resolve, reject) => {
    // Without `exclusive`, the nodes in the workers of node:cluster would share one port.
    server.once("error", reject).listen({ port, host, backlog, exclusive: true }, () => {
      server.off("error", reject);
      // The system could not accept a connection; the node goes on.
      server.on("error", () => connections.closed.noFile++);
      resolve(server);
    });
  });
}

function explain({ listen, purpose }: PortOptions, thrown: unknown): FatalError {
  const place = `cannot listen for ${purpose} on ${listen}`;
  switch (codeOf(thrown)) {
    case "EADDRINUSE": {
      const fix = "stop it, or choose another port";
      return new FatalError("io", `${place}: another program listens there; ${fix}`, thrown);
    }
    case "EACCES": {
      const fix = "choose one above 1023";
      return new FatalError("config", `${place}: this user may not use the port; ${fix}`, thrown);
    }
    case "EADDRNOTAVAIL":
    case "ENOTFOUND":
    case "EAI_AGAIN": {
      const fix = "choose one that is, or 127.0.0.1";
      const cause = "it is not an address of this machine";
      return new FatalError("config", `${place}: ${cause}; ${fix}`, thrown);
    }
    default: {
      const reason = messageOf(thrown);
      return new FatalError("config", `${place}: ${reason}`, thrown);
    }
  }
}

function codeOf(thrown: unknown): unknown {
  return isError(thrown) && "code" in thrown ? thrown.code : undefined;
}
