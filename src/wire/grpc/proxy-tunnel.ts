import { request } from "node:http";
import type { Socket } from "node:net";
import type { HttpProxy } from "../proxy-choice.ts";

const TUNNEL_TIMEOUT_MS = 10_000;

/**
 * Asks the proxy at the other end of `socket` for a tunnel to `address`. grpc-js can do that too,
 * but it fails without a reason and leaves a refused connection open.
 * @throws Error that names the proxy and its answer
 */
export function openTunnel(socket: Socket, proxy: HttpProxy, address: string): Promise<void> {
  const basic = Buffer.from(proxy.credentials).toString("base64");
  const headers = { host: address, ...(basic && { "proxy-authorization": `Basic ${basic}` }) };

  return new Promise((resolve, reject) => {
    const fail = (reason: string): void => {
      socket.destroy();
      reject(new Error(`the proxy ${proxy.address} does not connect to ${address}: ${reason}`));
    };
    const timedOut = () => fail("it does not answer");

    // A waiting call keeps the process alive. Without one, a silent proxy must not do so.
    socket.unref().setTimeout(TUNNEL_TIMEOUT_MS, timedOut);
    request({ method: "CONNECT", path: address, headers, createConnection: () => socket })
      .on("error", ({ message }) => fail(message))
      .once("connect", ({ statusCode, statusMessage }, _socket, head) => {
        if (statusCode !== 200) return fail(`it answers ${statusCode} ${statusMessage}`);

        socket.ref().setTimeout(0, timedOut);
        if (head.length > 0) socket.unshift(head);
        resolve();
      })
      .end();
  });
}
