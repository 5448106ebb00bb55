import { readFile } from "node:fs/promises";
import { connect } from "node:net";
import type { NodeId } from "../common/brand.ts";
import { Sequencer } from "../common/promises.ts";
import type { PeerRoute } from "../transport/grpc-connection.ts";

/**
 * The process that starts a local cluster can cut the links between its nodes, by routing them
 * through proxies. It sets this environment variable to the path of a JSON file that lists the
 * proxies.
 */
export const PROXIES_VARIABLE = "BALSA_SUPERVISOR_PROXIES";

/**
 * The loopback port at which that process announces changes of the file. A node sends its name as a
 * line. It then gets an empty line for each change, and returns it once it has switched its links.
 * The name does not begin with `BALSA_`, because it is not a setting.
 */
export const CHANGES_VARIABLE = "CHAOS_PROXY_CHANGES";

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
  const reads = new Sequencer();

  const load = (): Promise<void> =>
    reads.run(async () => {
      const all = JSON.parse(await readFile(path, "utf8")) as readonly PeerProxy[];
      own = all.filter(({ from }) => from === self);
      for (const watcher of watchers) watcher();
    });

  // If the file cannot be read, keep the previous list. Without it, this node would bypass the
  // proxies, and so use links that were cut on purpose.
  const refresh = (): Promise<void> => load().catch(() => undefined);

  followChanges(self, load);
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

function followChanges(self: NodeId, load: () => Promise<void>): void {
  const port = Number(process.env[CHANGES_VARIABLE]);
  if (!port) return;
  const socket = connect(port, "127.0.0.1").unref();
  // The supervisor notices a failure by the missing answer.
  const ignore = (): void => {};
  socket.on("error", ignore).write(`${self}\n`);
  socket.on("data", (lines) => void load().then(() => socket.write(lines), ignore));
}
