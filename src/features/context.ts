import type { LogId } from "../common/log-id.ts";
import type { LogContext } from "../replica/log-context.ts";
import type { ReadApi } from "../replica/reads/read-api.ts";
import type { ReplicaContext } from "../replica/replica-context.ts";
import type { PayloadCipher } from "../storage/encryption/payload-cipher.ts";
import type { RemoteStore } from "../storage/remote/remote-store.ts";
import type { NodeBudgets } from "./budgets.ts";
import type { SiblingLog } from "./holds/consumers.ts";
import type { KeyRoutingApi } from "./keys/keys-api.ts";
import type { EmbeddedState } from "./state-machine/embedded-state.ts";

/** What the environment of a node offers only to features. */
export interface FeatureSurroundings {
  /** Encrypts and decrypts records. Undefined if the node has no keys. */
  readonly encryption?: PayloadCipher | undefined;
  /** The store for old segments. If omitted, they are kept only on the nodes. */
  readonly remoteStore?: RemoteStore | undefined;
  /** The state that this process builds from the log, if it builds any. */
  readonly embedded?: EmbeddedState | undefined;
  /** Whether the program is about to change settings. Retention waits, as they may keep more. */
  readonly bringsSettings?: (() => boolean) | undefined;
}

/** All that a node gives to one of its logs. The replica sees only the `LogContext` of it. */
export interface LocalLogContext extends LogContext, FeatureSurroundings {
  readonly budgets: NodeBudgets;
  /** Returns why this node cannot read the existing log `id`, or undefined if it can. */
  readonly whyUnreadable: (id: LogId) => string | undefined;
  /** Returns this node's copy of the log `id`, or undefined if that log is not open. */
  readonly neighbour: (id: LogId) => SiblingLog | undefined;
  /** Returns the records of the log `id` and what is known of their keys, if that log is open. */
  readonly keysOf: (id: LogId) => SiblingKeys | undefined;
  /** Returns the guard that decides whether this node may delete in the remote store. */
  readonly storeOwner: () => StoreOwnership;
}

/** What the partitions of a topic ask each other on one node. */
export interface SiblingKeys {
  readonly reader: ReadApi;
  readonly keyRouting: Pick<KeyRoutingApi, "stray">;
}

/** The objects that the features of a recovered log share. */
export type FeatureContext = LocalLogContext & ReplicaContext;

/** What the logs of a node ask `guards/store-owner.ts`. */
export interface StoreOwnership {
  /** Whether the store belonged to nodes at other places when this node last looked. */
  readonly isRefused: boolean;
  readonly problem: string | undefined;
  /** Enters this process in the store. A follower does so too, because it vouches for others. */
  start(): void;
  mayDelete(): Promise<boolean>;
}
