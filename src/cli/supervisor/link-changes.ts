import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { CHANGES_VARIABLE } from "../../server/peer-proxies.ts";
import { onLine } from "../lines.ts";

interface Listener {
  nodeId: string | undefined;
  /** The number of changes that the node has not confirmed yet. */
  unconfirmed: number;
}

/** Tells the nodes that the list of proxies has changed, and knows which of them have switched. */
export class LinkChanges {
  readonly #listeners = new Map<Socket, Listener>();
  readonly #server = createServer((socket) => this.#accept(socket));

  /** The environment variables that tell a node where to listen. */
  get environment(): NodeJS.ProcessEnv {
    return { [CHANGES_VARIABLE]: String((this.#server.address() as AddressInfo | null)?.port) };
  }

  async open(): Promise<void> {
    if (this.#server.listening) return;
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    // The server emits an error when it cannot accept a connection, as with too many open files.
    this.#server.on("error", () => {});
  }

  announce(): void {
    for (const [socket, listener] of this.#listeners) announceTo(socket, listener);
  }

  /** Returns undefined if the node does not listen. */
  hasSwitched(nodeId: string): boolean | undefined {
    const listener = [...this.#listeners.values()].findLast((one) => one.nodeId === nodeId);
    return listener && listener.unconfirmed === 0;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#listeners.keys()) socket.destroy();
  }

  #accept(socket: Socket): void {
    const listener: Listener = { nodeId: undefined, unconfirmed: 0 };
    this.#listeners.set(socket, listener);
    socket.on("error", () => {}).on("close", () => this.#listeners.delete(socket));
    onLine(socket, (line) => {
      if (listener.nodeId === undefined) listener.nodeId = line;
      else listener.unconfirmed--;
    });
    // The list may have changed since the node has read it.
    announceTo(socket, listener);
  }
}

function announceTo(socket: Socket, listener: Listener): void {
  listener.unconfirmed++;
  socket.write("\n");
}
