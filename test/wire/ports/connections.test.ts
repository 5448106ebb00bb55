import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { describe, expect, it } from "vitest";
import { FIRST_CALL_TIMEOUT_MS, MAX_CONNECTIONS_PER_MEMBER } from "../../../src/common/limits.ts";
import { type Connection, Connections } from "../../../src/wire/ports/connections.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

class FakeSocket extends EventEmitter {
  destroyed = false;
  readonly remoteAddress: string;
  readonly remotePort: number;

  constructor(remoteAddress: string, remotePort: number) {
    super();
    this.remoteAddress = remoteAddress;
    this.remotePort = remotePort;
  }

  destroy(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.emit("close");
  }
}

const ignore = () => undefined;

/** A port for four connections, three of them from one address. */
class TestPort {
  readonly time = new ManualScheduler();
  readonly connections = new Connections({ connections: 4, perAddress: 3 }, this.time);
  #lastPort = 0;

  connect(address = "10.0.0.1"): Connection | undefined {
    const socket = new FakeSocket(address, ++this.#lastPort);
    return this.connections.admit(socket as unknown as Socket, ignore);
  }

  /** The connection, where there must be one. */
  connected(address?: string): Connection {
    const connection = this.connect(address);
    if (connection === undefined) throw new Error("the connection was refused");
    return connection;
  }
}

const isOpen = (connection: Connection) => !connection.socket.destroyed;

describe("a full port", () => {
  it("replaces the connection that was silent for the longest time", () => {
    const port = new TestPort();
    const first = port.connected("10.0.0.1");
    const others = ["10.0.0.2", "10.0.0.3", "10.0.0.4"].map((address) => port.connected(address));
    const fifth = port.connected("10.0.0.5");
    expect(isOpen(first)).toBe(false);
    expect([...others, fifth].every(isOpen)).toBe(true);
    expect(port.connections.count).toBe(4);
    expect(port.connections.closed).toMatchObject({ replaced: 1, full: 0 });
  });

  it("replaces silent connections before idle ones that made a call", () => {
    const port = new TestPort();
    const served = port.connected("10.0.0.1");
    port.connections.use(served, false);
    const silent = port.connected("10.0.0.2");
    port.connected("10.0.0.3");
    port.connected("10.0.0.4");
    port.connected("10.0.0.5");
    expect([isOpen(served), isOpen(silent)]).toEqual([true, false]);
  });

  it("refuses new connections while all others have open calls", () => {
    const port = new TestPort();
    const busy = [1, 2, 3, 4].map((host) => port.connected(`10.0.0.${host}`));
    for (const connection of busy) port.connections.use(connection, true);
    expect(port.connect("10.0.0.5")).toBeUndefined();
    expect(busy.every(isOpen)).toBe(true);
    expect(port.connections.closed.full).toBe(1);
    port.connections.release(busy[2] as Connection);
    expect(port.connect("10.0.0.5")).toBeDefined();
    expect(busy.map(isOpen)).toEqual([true, true, false, true]);
  });

  it("has room for other addresses, however many connections one address opens", () => {
    const port = new TestPort();
    for (let count = 0; count < 3; count++) port.connections.use(port.connected("10.0.0.1"), true);
    expect(port.connect("10.0.0.1")).toBeUndefined();
    expect(port.connect("10.0.0.2")).toBeDefined();
  });

  it("keeps the connections of a member, and accepts its new ones", () => {
    const port = new TestPort();
    const member = port.connected("10.0.0.1");
    port.connections.keepForMember(member.remote, "n2");
    for (let count = 0; count < 300; count++) port.connect(`10.0.1.${count % 250}`);
    expect(isOpen(member)).toBe(true);
    expect(port.connect("10.0.0.1")).toBeDefined();
  });

  it("keeps only the newest few connections that claim to be one member", () => {
    const time = new ManualScheduler();
    const count = MAX_CONNECTIONS_PER_MEMBER + 1;
    const connections = new Connections({ connections: count, perAddress: count }, time);
    const claimed = Array.from({ length: count }, (_, port) => {
      const socket = new FakeSocket("10.0.0.9", port) as unknown as Socket;
      const connection = connections.admit(socket, ignore) as Connection;
      connections.keepForMember(connection.remote, "n2");
      return connection;
    });
    expect(
      connections.admit(new FakeSocket("10.0.0.9", 99) as unknown as Socket, ignore),
    ).toBeDefined();
    expect(claimed.map(isOpen)).toEqual([false, ...claimed.slice(1).map(() => true)]);
  });
});

describe("a port with TLS", () => {
  function securedPort(limits = { connections: 32, perAddress: 24 }) {
    const time = new ManualScheduler();
    const connections = new Connections(limits, time, true);
    const served: Connection[] = [];
    let port = 0;
    const connect = (count: number, addressOf: (at: number) => string) =>
      Array.from({ length: count }, (_, at) => new FakeSocket(addressOf(at), ++port)).flatMap(
        (socket) => connections.admit(socket as unknown as Socket, (due) => served.push(due)) ?? [],
      );
    return { time, connections, served, connect };
  }

  it("limits the handshakes that begin at a time, and allows one address half of them", () => {
    const { connections, served, connect } = securedPort();
    connect(100, () => "10.0.0.1");
    expect(served).toHaveLength(4);
    connect(100, (host) => `10.0.1.${host}`);
    expect(served).toHaveLength(8);
    expect(connections.count).toBe(32);
    expect(connections.closed).toMatchObject({ flood: 168, replaced: 0 });
  });

  it("lets the others wait in order, and skips one that has ended", () => {
    const { time, served, connect } = securedPort();
    const all = connect(13, () => "10.0.0.1");
    all[5]?.socket.destroy();
    time.advance(100);
    expect(served).toHaveLength(8);
    time.advance(100);
    expect(served).toEqual(all.toSpliced(5, 1));
  });

  it("serves another address at once, and lets only two seconds of handshakes wait", () => {
    const { served, connect } = securedPort({ connections: 4096, perAddress: 3072 });
    expect(connect(1000, () => "10.0.0.1")).toHaveLength(16 + 320);
    const [other] = connect(1, () => "10.0.0.2");
    expect(served.at(-1)).toBe(other);
    expect(connect(1000, (host) => `10.0.1.${host % 250}`)).toHaveLength(15 + 320);
  });
});

describe("a connection", () => {
  it("ends when it makes no call in time", () => {
    const port = new TestPort();
    const silent = port.connected();
    const used = port.connected();
    port.connections.use(used, false);
    port.time.advance(FIRST_CALL_TIMEOUT_MS);
    expect([isOpen(silent), isOpen(used)]).toEqual([false, true]);
    expect(port.connections.closed.silent).toBe(1);
    expect(port.time.timers).toBe(0);
  });

  it("leaves no timer when it ends", () => {
    const port = new TestPort();
    for (let count = 0; count < 3; count++) port.connected().socket.destroy();
    expect(port.connections.count).toBe(0);
    expect(port.time.timers).toBe(0);
    for (let count = 0; count < 3; count++) port.connected();
    expect(port.connections.closed).toEqual({
      full: 0,
      replaced: 0,
      flood: 0,
      silent: 0,
      stranger: 0,
      noFile: 0,
    });
  });
});
