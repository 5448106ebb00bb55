import { repositoryPath } from "../../support/repository-path.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";
import { openBalsa } from "./balsa-paths.ts";
import type { OpenPathClient, PathClient } from "./path-client.ts";

async function openerOf(system: PeerTarget["client"]): Promise<OpenPathClient> {
  if (system === "balsa") return openBalsa;
  const file = repositoryPath("scripts/bench/peers/clients/paths.mjs");
  return ((await import(file)) as Record<typeof system, OpenPathClient>)[system];
}

/** Opens the client of a new cluster. Resolves when the cluster has acknowledged one append. */
export async function openPathClient(
  { client, addresses }: PeerTarget,
  valueBytes = 100,
): Promise<PathClient> {
  const open = await openerOf(client);
  return whenReady(async () => {
    const opened = await open(addresses, Buffer.alloc(valueBytes, "a"));
    await opened.append();
    const { jobLog, keyedLog } = opened;
    if (client !== "nats" || jobLog === undefined || keyedLog === undefined) return opened;
    // The creation of another stream can time out on a new NATS cluster, so the request is
    // repeated.
    return {
      ...opened,
      jobLog: (keyIndex: boolean) => whenReady(() => jobLog(keyIndex)),
      keyedLog: () => whenReady(keyedLog),
    };
  });
}
