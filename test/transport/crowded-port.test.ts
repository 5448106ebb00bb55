import { connect, type Socket } from "node:net";
import { describe, expect, it } from "vitest";
import { until } from "../support/until.ts";
import { alone, appendEntries, appendResult, TestPeers } from "./peers.ts";

const LIMITS = { connections: 8, perAddress: 8, calls: 100, requestBytes: 1 << 20 };

/** Strangers that connect again whenever they are closed, until stopped. */
class Crowd {
  readonly #sockets = new Set<Socket>();
  readonly #port: number;
  #stopped = false;

  constructor(address: string, size: number) {
    this.#port = Number(address.split(":")[1]);
    for (let count = 0; count < size; count++) this.#connect();
  }

  stop(): void {
    this.#stopped = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #connect(): void {
    const socket = connect(this.#port, "127.0.0.1").resume();
    this.#sockets.add(socket);
    socket.on("error", () => undefined);
    socket.on("close", () => {
      this.#sockets.delete(socket);
      // Not at once: a test needs some of the CPU too.
      if (!this.#stopped) setTimeout(() => this.#connect(), 100);
    });
  }
}

describe("a peer port with many connections of strangers", () => {
  it("accepts a member's stream and keeps it", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2", { limits: LIMITS });
    const crowd = new Crowd(n2.transport.address ?? "", 20);
    const { connections } = n2.transport.port;
    await until(() => connections.closed.replaced > 20);
    n1.transport.send("n2", alone(appendEntries("n1", 0)));
    await n2.handler.until(() => n2.handler.messages.length === 1);
    const before = connections.closed.replaced;
    await until(() => connections.closed.replaced > before + 40);
    n2.transport.send("n1", alone(appendResult(1)));
    await n1.handler.until(() => n1.handler.messages.length === 1);
    expect(n2.handler.messages).toHaveLength(1);
    expect(connections.count).toBeLessThanOrEqual(LIMITS.connections);
    crowd.stop();
  });
});
