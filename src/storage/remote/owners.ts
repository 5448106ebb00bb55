import { createHash } from "node:crypto";
import { once } from "./fence.ts";
import type { RemoteStore } from "./remote-store.ts";

/** A process of a node, and where it runs. */
interface Process {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly place: string;
  readonly bootId: string;
}

const OWNER_NAME = /\/([^/]+)_([0-9a-f]{16})_([0-9a-f]+)$/;

/**
 * The nodes that may delete the objects of a cluster, as one process finds them. Each has one small
 * file, which is named after the node, a hash of its place, and its latest process. Only the name
 * counts.
 */
export class Owners {
  readonly #store: RemoteStore;
  readonly #own: Process;
  readonly #placeHash: string;
  readonly #name: string;
  readonly #files: readonly Record<"name" | "nodeId" | "placeHash" | "bootId", string>[];

  static async read(store: RemoteStore, own: Process): Promise<Owners> {
    return new Owners(store, own, await store.list(folderOf(own)));
  }

  private constructor(store: RemoteStore, own: Process, names: readonly string[]) {
    this.#store = store;
    this.#own = own;
    this.#placeHash = createHash("sha256").update(own.place).digest("hex").slice(0, 16);
    this.#name = `${folderOf(own)}/${own.nodeId}_${this.#placeHash}_${own.bootId}`;
    this.#files = names.flatMap((name) => {
      const [, nodeId, placeHash = "", bootId = ""] = OWNER_NAME.exec(name) ?? [];
      return nodeId === undefined ? [] : [{ name, nodeId, placeHash, bootId }];
    });
  }

  /**
   * Returns why the process is no owner. It is one if there is none yet, if its node is entered at
   * the same place, or if an owner has accepted it as a member.
   * @param acceptedBy the boot id of each member that has accepted this process
   */
  refusal(acceptedBy: ReadonlyMap<string, string | undefined>): string | undefined {
    const own = this.#own;
    const admits = this.#files.some(({ nodeId, placeHash, bootId }) =>
      nodeId === own.nodeId ? placeHash === this.#placeHash : bootId === acceptedBy.get(nodeId),
    );
    if (admits || this.#files.length === 0) return undefined;
    return (
      `${this.#store.place}/${folderOf(own)} does not name ${own.nodeId} at ${own.place}, ` +
      "so this node deletes no objects"
    );
  }

  get isEntered(): boolean {
    return this.#files.some(({ name }) => name === this.#name);
  }

  /** Writes the file of the process, and deletes the earlier ones of its node. */
  async enter(): Promise<void> {
    const { nodeId, place } = this.#own;
    const bytes = new TextEncoder().encode(`${nodeId} at ${place}\n`);
    if (!this.isEntered) await this.#store.put(this.#name, once(bytes), bytes.length);
    for (const file of this.#files) {
      if (file.nodeId === nodeId && file.name !== this.#name) await this.#store.delete(file.name);
    }
  }
}

function folderOf({ clusterId }: Process): string {
  return `${clusterId}/owners`;
}
