import { readFile } from "node:fs/promises";
import type { NodeId } from "../common/brand.ts";
import { Sequencer } from "../common/promises.ts";
import type { PeerRoute } from "../transport/grpc-connection.ts";

/**
 * The process that starts a local cluster can cut the links between its nodes, by routing them
 * through proxies. It sets this environment variable to the path of a JSON file that lists the
 * proxies, and writes a line to the node's stdin whenever it has changed that file.
 */
export const PROXIES_VARIABLE = "BALSA_SUPERVISOR_PROXIES";

export interface PeerProxy {
  readonly from: NodeId;
  readonly to: NodeId;
  /**
   * The address on which the node `to` listens. It is needed because a joining node knows its peers
   * only by address.
   */
  readonly peer: string;
  readonly proxy: string;
}

/**
 * Returns the route to the peers through the supervisor's proxies, or undefined without proxies.
 */
export async function supervisedRoute(self: NodeId): Promise<PeerRoute | undefined> {
  const path = process.env[PROXIES_VARIABLE];
  if (!path) return undefined;
  const watchers = new Set<() => void>();
  let own: readonly PeerProxy[] = [];
  const read = async (): Promise<readonly PeerProxy[]> => {
    const all = JSON.parse(await readFile(path, "utf8")) as readonly PeerProxy[];
    return all.filter(({ from }) => from === self);
  };
  const reads = new Sequencer();
  const refresh = (): Promise<void> =>
    reads.run(async () => {
      // If the file cannot be read, keep the previous list. Without it, this node would bypass the
      // proxies, and so use links that were cut on purpose.
      own = await read().catch(() => own);
      for (const watcher of watchers) watcher();
    });
  // Unlike `on`, this does not begin to read stdin, which would keep a failed start from exiting.
  process.stdin.prependListener("data", () => void refresh());
  await refresh();
  return {
    targetOf(nodeId, address) {
      const found = own.find(({ to }) => to === nodeId) ?? own.find(({ peer }) => peer === address);
      return found?.proxy ?? address;
    },
    refresh,
    watchers,
  };
}
