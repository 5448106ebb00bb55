import { once } from "node:events";
import { type AddressInfo, createServer, isIP } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { connectError } from "../../../src/cli/connection/reachability.ts";
import { Semaphore } from "../../../src/common/semaphore.ts";
import { OWN_THREADS, useNameService } from "../../../src/wire/name-lookup.ts";

const FOUND = [{ address: "127.0.0.1", family: 4 }];

/** Lets each lookup wait for what `ready` returns. */
function lookUpAfter(ready: (host: string) => unknown): void {
  const lookUp = (host: string) => Promise.resolve(ready(host)).then(() => FOUND);
  useNameService({ slots: new Semaphore(8), lookUp });
  onTestFinished(() => useNameService(OWN_THREADS));
}

it("A node is reached although the process for lookups starts slowly", async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const started = Promise.withResolvers<void>();
  lookUpAfter(() => started.promise);

  const attempt = connectError(`n1.test:${port}`);
  // This name does not need the process, so its attempt ends after the usual limit.
  expect(await connectError(`localhost:${port}`)).toBe("no answer");
  started.resolve();

  expect(await attempt).toBeUndefined();
});

it("An attempt ends although the lookup of its name hangs", async () => {
  lookUpAfter((host) => isIP(host) || Promise.withResolvers<void>().promise);
  expect(await connectError("hangs.test:1")).toBe("no answer");
});
