import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { hostOf, portOf } from "../common/address.ts";
import type { NodeId } from "../common/brand.ts";
import { deferred, type Deferred } from "../common/promises.ts";

/** A node and the address on which it listens for peers. */
interface PeerAddress {
  readonly nodeId: NodeId;
  readonly peer: string;
}

interface Connection {
  readonly ends: readonly [Socket, Socket];
  readonly between: readonly [NodeId, NodeId];
}

/**
 * Runs one proxy for every pair of nodes. Each connection has two directions that are cut and
 * delayed separately. Bytes that a cut holds back arrive when the cut ends, as if TCP had sent them
 * again.
 */
export class PeerNetwork {
  readonly #links = new Map<string, PeerLink>();
  readonly #servers: Server[] = [];
  readonly #addresses = new Map<string, string>();
  readonly #connections = new Set<Connection>();

  static async open(nodes: readonly PeerAddress[]): Promise<PeerNetwork> {
    const network = new PeerNetwork();
    for (const { nodeId: from } of nodes)
      for (const { nodeId: to, peer } of nodes)
        if (from !== to) await network.#serve(from, to, peer);
    return network;
  }

  /** Returns the address at which `from` reaches `to`. */
  addressOf(from: NodeId, to: NodeId): string {
    return this.#addresses.get(key(from, to)) ?? "";
  }

  /** Holds back what `from` sends to `to`, or lets it pass again. */
  setCut(from: NodeId, to: NodeId, cut: boolean): void {
    this.#link(from, to).cut = cut;
  }

  /** Delays what `from` sends to `to`; 0 ends the delay. */
  setDelay(from: NodeId, to: NodeId, delayMs: number): void {
    this.#link(from, to).delayMs = delayMs;
  }

  /** Resets every connection between the two nodes. */
  reset(one: NodeId, other: NodeId): void {
    for (const { ends, between } of this.#connections)
      if (between.includes(one) && between.includes(other))
        for (const end of ends) end.resetAndDestroy();
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const { ends } of this.#connections) for (const end of ends) end.destroy();
  }

  async #serve(from: NodeId, to: NodeId, target: string): Promise<void> {
    const server = createServer((socket) => void this.#accept(socket, from, to, target));
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject).listen(0, "127.0.0.1", resolve);
    });
    this.#servers.push(server);
    this.#addresses.set(key(from, to), `127.0.0.1:${(server.address() as AddressInfo).port}`);
  }

  async #accept(near: Socket, from: NodeId, to: NodeId, target: string): Promise<void> {
    near.on("error", () => near.destroy());
    const [forth, back] = [this.#link(from, to), this.#link(to, from)];
    // Opening a connection takes packets in both directions.
    await Promise.all([forth.passable(), back.passable()]);
    if (near.destroyed) return;
    const far = connect(portOf(target), hostOf(target));
    const connection = { ends: [near, far], between: [from, to] } as const;
    this.#connections.add(connection);
    far.on("error", () => far.destroy());
    near.on("close", () => far.destroy());
    far.on("close", () => {
      near.destroy();
      this.#connections.delete(connection);
    });
    void pump(near, far, forth);
    void pump(far, near, back);
  }

  #link(from: NodeId, to: NodeId): PeerLink {
    const name = key(from, to);
    const link = this.#links.get(name) ?? new PeerLink();
    this.#links.set(name, link);
    return link;
  }
}

/** Copies one chunk at a time, so a delay also limits the throughput. */
async function pump(from: Socket, to: Socket, link: PeerLink): Promise<void> {
  from.setNoDelay();
  try {
    for await (const piece of from) {
      await link.passable();
      if (link.delayMs > 0) await sleep(link.delayMs);
      if (to.destroyed) return;
      if (!to.write(piece as Buffer)) await once(to, "drain");
    }
    await link.passable();
    to.end();
  } catch {
    // One end has closed the connection.
    from.destroy();
    to.destroy();
  }
}

function key(from: NodeId, to: NodeId): string {
  return `${from} to ${to}`;
}

/** One direction of the link between two nodes. */
class PeerLink {
  delayMs = 0;
  #closed: Deferred<void> | undefined;

  set cut(cut: boolean) {
    if (cut) this.#closed ??= deferred<void>();
    else {
      this.#closed?.resolve();
      this.#closed = undefined;
    }
  }

  /** Resolves when the direction is not cut. */
  async passable(): Promise<void> {
    while (this.#closed !== undefined) await this.#closed.promise;
  }
}
