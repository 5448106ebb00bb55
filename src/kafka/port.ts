// This file is the adapter for Node.js. A node loads it, and with it all of src/kafka, only if its
// Kafka port is open.
import type { Socket } from "node:net";
import { hostOf, portOf, withPort } from "../common/address.ts";
import { FIRST_CALL_TIMEOUT_MS } from "../common/limits.ts";
import type { Cancel, Scheduler } from "../common/platform.ts";
import { systemRandom } from "../common/system-platform.ts";
import type { KafkaAddresses, TopicDefaults } from "../node/config/config.ts";
import type { AccessControl } from "../service/access.ts";
import type { NodeService } from "../service/handlers.ts";
import { type Connection, type ConnectionLimits, Connections } from "../wire/ports/connections.ts";
import { Port } from "../wire/ports/port.ts";
import type { TlsCredentials } from "../wire/tls/tls.ts";
import { TlsServer } from "../wire/tls/tls-server.ts";
import type { KafkaSocket } from "./connection.ts";
import type { AdminCall, KafkaCaller } from "./context.ts";
import { decompress } from "./records/compression.ts";
import { refusalLine } from "./refusals.ts";
import { KafkaService } from "./service.ts";

/** The protocol has no ping, so the system probes a quiet connection after this long. */
const KEEPALIVE_MS = 30_000;
/** How long a caller may take to read the last answers, after the node has ended its half. */
const LINGER_MS = 10_000;
/**
 * How long a new connection may stay silent before its first request. Kafka allows the same time,
 * and the client kafka-go needs it, because it opens connections long before it uses them. When the
 * port reaches its connection limit, a silent connection is closed earlier.
 */
const SILENT_MS = 600_000;

interface KafkaPortOptions extends KafkaAddresses {
  readonly service: NodeService;
  readonly topics: TopicDefaults;
  readonly access: AccessControl;
  readonly warn: (message: string) => void;
  readonly limits: ConnectionLimits;
  /** If set, the port uses TLS. Clients need no certificate, because they may have a token. */
  readonly tls: TlsCredentials | undefined;
}

export interface KafkaPort {
  /** The `host:port` to which clients are sent. */
  readonly address: string;
  readonly connections: Connections;
  /** Ends the connections whose callers have lost a right. */
  endRefused(): void;
  close(): Promise<void>;
}

/**
 * Serves Kafka clients.
 * @throws FatalError "io" if another program has the port, "config" if the address is unusable
 */
export async function startKafka(options: KafkaPortOptions): Promise<KafkaPort> {
  const { access, advertise, limits, listen, service, tls, topics, warn } = options;
  const { scheduler } = service.context;
  const kafka = new KafkaService({ service, random: systemRandom, decompress, topics });
  const connections = new Connections(limits, scheduler, tls !== undefined, SILENT_MS);

  const open = new Set<CallerSocket>();
  const serve = (connection: Connection, socket: Socket): void => {
    const caller = new CallerSocket(connection, socket, { access, connections, scheduler, warn });
    const served = kafka.connect(caller);
    open.add(caller);
    socket.on("data", (bytes: Buffer) => served.receive(bytes));
    socket.on("drain", () => served.drained());
    socket.once("close", () => {
      open.delete(caller);
      served.closed();
    });
  };

  const timeoutMs = FIRST_CALL_TIMEOUT_MS;
  const secured = tls && new TlsServer({ credentials: tls, protocol: undefined, timeoutMs });
  const port = await Port.open({
    listen,
    purpose: "Kafka clients",
    connections,
    serve: (connection) => {
      connection.socket.setNoDelay(true).setKeepAlive(true, KEEPALIVE_MS);
      if (secured === undefined) return serve(connection, connection.socket);
      secured.accept(connection.socket, (encrypted, caller) => {
        connection.caller = caller;
        serve(connection, encrypted);
      });
    },
  });

  const address = withPort(advertise, portOf(advertise) || portOf(port.address));
  service.context.kafka.address = address;
  return {
    address,
    connections,
    endRefused() {
      for (const caller of open) if (caller.hasLostRight()) caller.destroy();
    },
    close() {
      kafka.close();
      return port.close();
    },
  };
}

interface PortParts {
  readonly access: AccessControl;
  readonly connections: Connections;
  readonly scheduler: Scheduler;
  readonly warn: (message: string) => void;
}

/** A TCP or TLS socket, with the rights of its caller. */
class CallerSocket implements KafkaSocket {
  readonly #connection: Connection;
  readonly #socket: Socket;
  readonly #port: PortParts;
  /** The rights that the caller had last, and their token. Undefined if it has never had any. */
  #granted: { readonly token: string | undefined; readonly rights: readonly string[] } | undefined;
  #cancelLinger: Cancel | undefined;

  constructor(connection: Connection, socket: Socket, port: PortParts) {
    this.#connection = connection;
    this.#socket = socket;
    this.#port = port;
    socket.once("close", () => this.#cancelLinger?.());
  }

  get remote(): string {
    return this.#connection.remote;
  }

  write(bytes: Uint8Array): boolean {
    return this.#socket.write(bytes);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    if (this.#socket.destroyed) return;
    this.#socket.end();
    this.#cancelLinger ??= this.#port.scheduler.after(LINGER_MS, () => this.destroy());
  }

  destroy(): void {
    this.#socket.destroy();
  }

  reset(): void {
    if (!this.#socket.destroyed) this.#connection.socket.resetAndDestroy();
  }

  /**
   * Marks the connection as recently used, which protects it when the port reaches its connection
   * limit and closes idle connections. A caller without any permission gets no such protection, so
   * that it cannot push out real clients.
   */
  used(): void {
    if (this.#granted !== undefined) this.#port.connections.use(this.#connection, false);
  }

  identify(token: string | undefined): KafkaCaller {
    const caller = this.#port.access.identify(this.#connection, token);
    if (caller.rights.length === 0) return caller;
    const isFirst = this.#granted === undefined;
    this.#granted = { token, rights: caller.rights };
    if (isFirst) this.used();
    return caller;
  }

  credentials(token: string | undefined, leader: string): Readonly<Record<string, string>> {
    return this.#port.access.credentialsFor(this.#connection, token, leader);
  }

  administered(token: string | undefined, call: AdminCall, result: string, log?: string): void {
    this.#port.access.administered(this.#connection, token, call, result, log);
  }

  refused(clientId: string, what: string): void {
    this.#port.warn(refusalLine(hostOf(this.remote), clientId, what));
  }

  /** Each request checks its rights when it begins, but a fetch or a join may then wait. */
  hasLostRight(): boolean {
    if (this.#granted === undefined) return false;
    const { rights } = this.#port.access.identify(this.#connection, this.#granted.token);
    const kept = new Set<string>(rights);
    return this.#granted.rights.some((right) => !kept.has(right));
  }
}
