import { mkdir, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { PeerNetwork } from "../../chaos/peer-network.ts";
import type { NodeId } from "../../common/brand.ts";
import { Sequencer } from "../../common/promises.ts";
import { PROXIES_VARIABLE } from "../../server/peer-proxies.ts";
import type { NodeProcess } from "./local-cluster.ts";

/**
 * The proxies between the nodes of `cluster up --proxies`. A node substitutes a proxy's address
 * only at the moment it connects to a peer. Its configuration and its log keep the real addresses,
 * so the same data directories also work without proxies.
 */
export class LocalNetwork {
  readonly #path: string;
  readonly #links = new PeerNetwork();
  readonly #isolated = new Set<NodeId>();
  /** Runs the calls of `add` one at a time, because they write the same file. */
  readonly #additions = new Sequencer();

  constructor(directory: string) {
    this.#path = join(directory, "data", "proxies.json");
  }

  /** The environment variables that tell a node where the list of proxies is. */
  get environment(): NodeJS.ProcessEnv {
    return { [PROXIES_VARIABLE]: this.#path };
  }

  /** Opens the proxies of a node before it starts, or points them at the node's new address. */
  add(node: NodeProcess): Promise<void> {
    return this.#additions.run(() => this.#add(node));
  }

  isIsolated(nodeId: NodeId): boolean {
    return this.#isolated.has(nodeId);
  }

  setIsolated(nodeId: NodeId, isIsolated: boolean): void {
    if (isIsolated) this.#isolated.add(nodeId);
    else this.#isolated.delete(nodeId);
    this.#applyCuts();
  }

  async close(): Promise<void> {
    this.#links.close();
    // A failure to delete the list of proxies is ignored, because the next cluster overwrites it.
    await rm(this.#path).catch(() => undefined);
  }

  async #add({ nodeId, listenPeer: peer }: NodeProcess): Promise<void> {
    await this.#links.add({ nodeId, peer });
    this.#applyCuts();
    await mkdir(dirname(this.#path), { recursive: true });
    await writeFile(`${this.#path}.partial`, `${JSON.stringify(this.#links.proxies)}\n`);
    await rename(`${this.#path}.partial`, this.#path);
  }

  #applyCuts(): void {
    for (const { from, to } of this.#links.proxies)
      this.#links.setCut(from, to, this.isIsolated(from) || this.isIsolated(to));
  }
}
