import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";

/** A free port that the system gives to no other socket until it is released. */
export interface HeldPort extends Disposable {
  readonly port: number;
  release(): void;
}

export async function holdFreePort(host: string): Promise<HeldPort> {
  // Connections are closed at once, so a client that comes too early retries as if nothing
  // listened.
  const server = createServer((socket) => socket.destroy()).on("error", () => undefined);
  await once(server.listen({ port: 0, host, exclusive: true }), "listening");
  const { port } = server.address() as AddressInfo;
  const release = (): void => void server.close();
  return { port, release, [Symbol.dispose]: release };
}
