/** Prints a path's figures, null for what cannot be done. usage: path-load TARGET_JSON NAME */
import { repositoryPath } from "../../local-cluster/repository-path.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { whenReady } from "../peers/when-ready.ts";
import { openBalsa } from "./balsa-paths.ts";
import type { OpenPathClient } from "./path-client.ts";
import { PATHS } from "./paths.ts";

const [target = "{}", name] = process.argv.slice(2);
const { client: system, addresses } = JSON.parse(target) as PeerTarget;

async function opener(): Promise<OpenPathClient> {
  if (system === "balsa") return openBalsa;
  const file = repositoryPath("scripts/bench/peers/clients/paths.mjs");
  return ((await import(file)) as Record<typeof system, OpenPathClient>)[system];
}

const open = await opener();
const client = await whenReady(async () => {
  const opened = await open(addresses, Buffer.alloc(100, "a"));
  await opened.append();
  const { jobLog } = opened;
  if (system !== "nats" || jobLog === undefined) return opened;
  // The creation of a further stream can still time out. NATS accepts the same request again.
  return { ...opened, jobLog: (keyIndex: boolean) => whenReady(() => jobLog(keyIndex)) };
});
const figures: (number | null)[] = [];
for (const { measure } of PATHS.find((path) => path.name === name)?.readings ?? [])
  figures.push((await measure(client)) ?? null);
console.log(JSON.stringify(figures));
process.exit(0);
