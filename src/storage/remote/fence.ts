import type { LogIndex } from "../../common/brand.ts";
import { DEFAULT_LOG_NAME, type LogId } from "../../common/log-id.ts";
import type { RemoteStore } from "./remote-store.ts";

/**
 * The fencing tokens of one log in the remote store. Each is a small file that is named after the
 * index of a committed configuration. A real leader has every committed entry, so a leader that
 * finds a token above its own configuration runs on an old copy, and must delete nothing. Tokens
 * are never deleted.
 */
export class Fence {
  readonly #store: RemoteStore;
  readonly #folder: string;

  constructor(store: RemoteStore, clusterId: string, logId: LogId) {
    this.#store = store;
    this.#folder = `${clusterId}/fences/${logId || DEFAULT_LOG_NAME}`;
  }

  /** Records that the configuration at `index` is committed. */
  async raise(index: LogIndex): Promise<void> {
    const name = `${this.#folder}/${String(index).padStart(20, "0")}`;
    if ((await this.#store.list(this.#folder)).includes(name)) return;
    // Only the name counts, so an interrupted write is as good as a complete one.
    const bytes = new TextEncoder().encode(`${index}\n`);
    await this.#store.put(name, once(bytes), bytes.length);
  }

  /** Returns the token of a configuration that is newer than that of `state`, if there is one. */
  async tokenAbove(state: {
    readonly configuration: { readonly index: LogIndex } | undefined;
  }): Promise<string | undefined> {
    const names = await this.#store.list(this.#folder);
    // The state is read after the listing, because the members may have changed meanwhile.
    const { index = 0 } = state.configuration ?? {};
    return names.find((name) => Number(/\/(\d{20})$/.exec(name)?.[1]) > index);
  }
}

/** Explains why a leader that has found the file `name` in the store deletes nothing there. */
export function fencedText({ place }: RemoteStore, name: string): string {
  return `${place}/${name} comes from entries that this node lacks, so it deletes no objects`;
}

export async function* once(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes;
}
