// Release 0.4.0 added failpoints, and the search for crashes.
import { type Client, connect, type LogSettings } from "balsa";
import { exploreCrashes, type Failpoint, type RealCluster } from "balsa/testing";
import * as before from "./1a9a60fe.ts";
import { sell } from "./da35ebd.ts";

export async function crash(cluster: Pick<RealCluster, "endpoints" | "failAt">): Promise<string> {
  const client: Client = await connect(cluster.endpoints);
  const failpoint = await cluster.failAt("append.committed", { action: "kill" });
  await sell(client, "end");
  return (await failpoint.reached).node;
}

export async function explore(): Promise<readonly string[]> {
  const coverage = await exploreCrashes({ nodes: 3 }, (cluster) => cluster.kill("n1").length);
  return coverage.tried;
}

export const failpoint: Failpoint<"election.won"> = {
  reached: Promise.resolve({ moment: "election.won", node: "n1", log: "default", term: 1 }),
  cancel: () => {},
};

export const settings = { ...before.settings, compactionKeepLastRecord: false };
// Refused since 1333caec, which added `segmentRecords` and `compactionWindowMs`.
settings satisfies LogSettings;
