import type { ReplicaContext } from "./replica-context.ts";

/** Stores and traces each new cluster version that the applied entries reach. */
export class VersionFollower {
  readonly #context: ReplicaContext;
  #followed = 0;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  follow(version: number): void {
    const { fail, tracer, validation } = this.#context;
    // More entries may be applied before the disk has stored the version.
    if (version <= Math.max(this.#followed, validation.clusterVersion)) return;
    this.#followed = version;
    tracer.trace("cluster.upgraded", { version });
    validation.reachedVersion(version).catch(fail);
  }
}
