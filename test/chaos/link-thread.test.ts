import { expect, it } from "vitest";
import { LinkThread } from "../../src/chaos/link-thread.ts";

it("does not take a message of Node's watch mode for the list of its proxies", async () => {
  process.once("worker", (thread) => thread.emit("message", { "watch:import": ["file:///a.js"] }));
  const peers = ["n1", "n2"].map((nodeId) => ({ nodeId, peer: "127.0.0.1:1" }));
  const links = await LinkThread.open(peers, {});
  await links.close();
  expect(links.proxies).toHaveLength(2);
});
