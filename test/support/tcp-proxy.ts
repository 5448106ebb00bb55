import { connect, createServer, type Server, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const PIECE_BYTES = 4096;

/** A proxy between a client and a port, which a test can cut and later repair. */
export class TcpProxy implements AsyncDisposable {
  /** The number of bytes that the slow connections have carried in both directions. */
  bytes = 0;
  connections = 0;
  /** The rate limit for each direction of each new connection. */
  bytesPerSecond = Number.POSITIVE_INFINITY;
  /** The delay that the slow connections add to each piece, as a starved process does. */
  delayMs = 0;
  /** If true, slow connections stay open but carry nothing, as if the process were paused. */
  isFrozen = false;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #target: string;
  #open = true;

  private constructor(target: string) {
    this.#target = target;
    this.#server = createServer((socket) => this.#accept(socket));
  }

  static async start(target: string): Promise<TcpProxy> {
    const proxy = new TcpProxy(target);
    await new Promise<void>((resolve) => proxy.#server.listen(0, "127.0.0.1", resolve));
    return proxy;
  }

  get address(): string {
    const bound = this.#server.address();
    if (bound === null || typeof bound === "string") throw new Error("the proxy is closed");
    return `127.0.0.1:${bound.port}`;
  }

  /** Closes every connection. New ones are accepted and closed until {@link reopen} is called. */
  cut(): void {
    this.#open = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  reopen(target = this.#target): void {
    this.#target = target;
    this.#open = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #accept(socket: Socket): void {
    if (!this.#open) {
      socket.destroy();
      return;
    }

    const [host = "", port = ""] = this.#target.split(":");
    this.connections++;
    const upstream = connect(Number(port), host);

    for (const [from, to] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      this.#sockets.add(from);
      if (Number.isFinite(this.bytesPerSecond)) this.#trickle(from, to).catch(() => to.destroy());
      else from.pipe(to);
      from.on("error", () => to.destroy());
      from.on("close", () => {
        this.#sockets.delete(from);
        to.destroy();
      });
    }
  }

  async #trickle(from: Socket, to: Socket): Promise<void> {
    for await (const chunk of from as AsyncIterable<Buffer>) {
      for (let at = 0; at < chunk.length && !to.destroyed; at += PIECE_BYTES) {
        const piece = chunk.subarray(at, at + PIECE_BYTES);
        await sleep(this.delayMs + (1000 * piece.length) / this.bytesPerSecond);
        if (this.isFrozen) continue;
        this.bytes += piece.length;
        to.write(piece);
      }
    }
  }
}
