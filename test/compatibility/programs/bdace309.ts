// Release 0.7.0 added clusters in containers, and `caughtUp`.
import type { Client } from "balsa";
import { BalsaContainer, type StartedBalsaContainer } from "balsa/testcontainers";
import type { RandomFaultOptions, RealCluster, TestCluster } from "balsa/testing";

export async function inContainers(): Promise<Client> {
  const container = new BalsaContainer().withNodes(3).withSettings({ segmentBytes: 1024 });
  const started: StartedBalsaContainer = await container.start();
  await started.kill(await started.leader());
  return started.connect();
}

export async function disturb(simulated: TestCluster, either: RealCluster | TestCluster) {
  const options: RandomFaultOptions = { kinds: ["kill"], timing: "calls" };
  simulated.startFaults(options);
  await either.caughtUp({ node: "n1" });
}
