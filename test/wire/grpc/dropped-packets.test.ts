import net, { type TcpNetConnectOpts } from "node:net";
import { expect, it, onTestFinished, vi } from "vitest";
import { NodeConnections } from "../../../src/wire/grpc/calls.ts";

it("ends an unanswered attempt to connect at close, so that the process can exit", async () => {
  const dialed = Promise.withResolvers<net.Socket>();
  // A lookup that never ends leaves the socket connecting, as dropped packets do.
  const hang = (options: TcpNetConnectOpts) => {
    const socket = net.createConnection({ ...options, host: "localhost", lookup() {} });
    if (options.port === 1) dialed.resolve(socket);
    return socket;
  };
  const spy = vi.spyOn(net, "connect").mockImplementation(hang as never);
  onTestFinished(() => spy.mockRestore());

  const connections = new NodeConnections();
  connections.get("127.0.0.1:1").getChannel().getConnectivityState(true);
  const socket = await dialed.promise;
  connections.close();

  expect(socket.destroyed).toBe(true);
});
