import { expect, it, vi } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { connect } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { balsa } from "./run-balsa.ts";

it("tail --from-node never prints the copy of another node", async () => {
  await using cluster = await startFakeCluster(2);
  await using client = await connect(cluster.addresses);
  await client.producer().append({ value: "apple" });
  const tail = (...more: string[]) =>
    balsa(["tail", "-o", "start", "-e", "--endpoints", cluster.addressOf("n2"), ...more]);
  expect((await tail("--from-node", "n1")).stdout.toString()).toBe("apple\n");

  const refusal = new LogError("UNAVAILABLE", "it is starting", {
    leader: cluster.addressOf("n1"),
  });
  const offsets = vi.spyOn(cluster.node("n2"), "offsets").mockRejectedValueOnce(refusal);
  const behind = await tail("--from-node", "n2");
  expect([behind.code, behind.stdout.toString()]).toEqual([0, ""]);

  offsets.mockRejectedValue(refusal);
  expect((await tail()).stdout.toString()).toBe("apple\n");
});
