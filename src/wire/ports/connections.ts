import type { Socket } from "node:net";
import {
  FIRST_CALL_TIMEOUT_MS,
  MAX_CONNECTIONS_PER_MEMBER,
  MAX_HANDSHAKES,
} from "../../common/limits.ts";
import type { Cancel, Scheduler } from "../../common/ports.ts";
import type { Caller } from "../tls/tls-server.ts";

export interface ConnectionLimits {
  /** Connections of the whole port. */
  readonly connections: number;
  /** Connections of one remote address: fewer, so that one machine cannot fill the port. */
  readonly perAddress: number;
}

/** Connections that this node closed, by reason. */
interface ClosedConnections {
  /** Refused: all others were in use. */
  full: number;
  /** Closed to make room for a newer one. */
  replaced: number;
  /** Refused: too many came at once, and each wanted a TLS handshake. */
  flood: number;
  /** Made no call in time. */
  silent: number;
  /** Refused after the TLS handshake: its certificate does not open this port. */
  stranger: number;
  /** Refused by the operating system: no file descriptor was left. */
  noFile: number;
}

/** One accepted connection. */
export interface Connection {
  readonly socket: Socket;
  readonly address: string;
  readonly remote: string;
  /** Number of reasons to keep it when the port is full: open calls, and a member that uses it. */
  uses: number;
  member: string | undefined;
  /** Set when the handshake is done; undefined: there is no TLS. */
  caller: Caller | undefined;
  cancelTimeout: Cancel;
}

/** How long the handshakes that begin are counted, before the count starts again from 0. */
const HANDSHAKES_MS = 100;

/**
 * The connections of one port, within their limits. When the port is full, a new connection
 * replaces one that never made a call, or else one without an open call, the longest unused first.
 * If all are in use, the new one is refused. So silent connections cannot block a port.
 */
export class Connections {
  readonly closed: ClosedConnections = {
    full: 0,
    replaced: 0,
    flood: 0,
    silent: 0,
    stranger: 0,
    noFile: 0,
  };
  readonly #limits: ConnectionLimits;
  readonly #scheduler: Scheduler;
  readonly #open = new Set<Connection>();
  readonly #perAddress = new Map<string, number>();
  /** Never made a call; the oldest first. */
  readonly #silent = new Set<Connection>();
  /** TLS handshakes that began lately, by address. */
  readonly #handshakes = new Map<string, number>();
  /** Absent: the port has no TLS. */
  readonly #maxHandshakes: number | undefined;
  /** Not in use now; the longest unused first. */
  readonly #idle = new Set<Connection>();

  /** `secured`: every connection begins with a TLS handshake. */
  constructor(limits: ConnectionLimits, scheduler: Scheduler, secured = false) {
    this.#limits = limits;
    this.#scheduler = scheduler;
    // On a small port fewer: newer ones must not replace them before their first call.
    if (secured) this.#maxHandshakes = Math.min(MAX_HANDSHAKES, Math.ceil(limits.connections / 4));
  }

  get count(): number {
    return this.#open.size;
  }

  /** Accepts a new connection; returns undefined when it was refused. */
  admit(socket: Socket): Connection | undefined {
    socket.on("error", () => undefined);
    const { remoteAddress: address, remotePort } = socket;
    // A socket without an address has ended already.
    const refusal = address === undefined ? undefined : this.#refusal(address);
    if (address === undefined || refusal !== undefined) {
      if (refusal !== undefined) this.closed[refusal]++;
      socket.destroy();
      return undefined;
    }
    const remote = `${address}:${remotePort}`;
    const cancelTimeout = this.#scheduler.after(FIRST_CALL_TIMEOUT_MS, () =>
      this.#close(connection, "silent"),
    );
    const connection: Connection = {
      socket,
      address,
      remote,
      uses: 0,
      member: undefined,
      caller: undefined,
      cancelTimeout,
    };
    this.#open.add(connection);
    this.#silent.add(connection);
    this.#perAddress.set(address, this.#countOf(address) + 1);
    socket.once("close", () => this.#remove(connection));
    return connection;
  }

  /** Notes a new call. `keep`: the connection is in use until `release`. */
  use(connection: Connection, keep: boolean): void {
    if (!this.#open.has(connection)) return;
    connection.cancelTimeout();
    this.#silent.delete(connection);
    // Re-inserted: the set's order is the order of last use.
    this.#idle.delete(connection);
    if (keep) connection.uses++;
    if (connection.uses === 0) this.#idle.add(connection);
  }

  release(connection: Connection): void {
    if (--connection.uses === 0 && this.#open.has(connection)) this.#idle.add(connection);
  }

  /**
   * Keeps the connection from `remote` (`address:port`), which a member uses, when the port is
   * full. Only the newest few of each member are kept, because a stranger may claim to be a member.
   */
  keepForMember(remote: string, member: string): void {
    const connection = [...this.#open].find((open) => open.remote === remote);
    if (connection === undefined || connection.member === member) return;
    if (connection.member === undefined) this.use(connection, true);
    connection.member = member;
    const kept = [...this.#open].filter((other) => other.member === member);
    const [oldest] = kept;
    if (oldest === undefined || kept.length <= MAX_CONNECTIONS_PER_MEMBER) return;
    oldest.member = undefined;
    this.release(oldest);
  }

  closeAll(): void {
    for (const connection of [...this.#open]) {
      this.#remove(connection);
      connection.socket.destroy();
    }
  }

  /** Makes room for a connection, or returns why it gets none. */
  #refusal(address: string): "flood" | "full" | undefined {
    if (!this.#admitHandshake(address)) return "flood";
    return this.#makeRoom(address) ? undefined : "full";
  }

  /** Whether another handshake may begin now. One address gets half of them. */
  #admitHandshake(address: string): boolean {
    const most = this.#maxHandshakes;
    if (most === undefined) return true;
    const handshakes = this.#handshakes;
    const ofAddress = handshakes.get(address) ?? 0;
    const all = [...handshakes.values()].reduce((sum, count) => sum + count, 0);
    if (all >= most || ofAddress >= most / 2) return false;
    if (all === 0) this.#scheduler.after(HANDSHAKES_MS, () => handshakes.clear());
    handshakes.set(address, ofAddress + 1);
    return true;
  }

  #makeRoom(address: string): boolean {
    const { connections, perAddress } = this.#limits;
    const addressFull = this.#countOf(address) >= perAddress;
    if (!addressFull && this.#open.size < connections) return true;
    for (const unused of [this.#silent, this.#idle])
      for (const connection of unused)
        if (!addressFull || connection.address === address) {
          this.#close(connection, "replaced");
          return true;
        }
    return false;
  }

  #countOf(address: string): number {
    return this.#perAddress.get(address) ?? 0;
  }

  #close(connection: Connection, reason: keyof ClosedConnections): void {
    this.closed[reason]++;
    this.#remove(connection);
    connection.socket.destroy();
  }

  #remove(connection: Connection): void {
    if (!this.#open.delete(connection)) return;
    const { address } = connection;
    connection.cancelTimeout();
    this.#silent.delete(connection);
    this.#idle.delete(connection);
    const left = this.#countOf(address) - 1;
    if (left > 0) this.#perAddress.set(address, left);
    else this.#perAddress.delete(address);
  }
}
