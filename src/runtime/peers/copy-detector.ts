import { FatalError } from "../../common/errors.ts";
import type { Member } from "../../common/membership.ts";
import { deferred } from "../../common/promises.ts";
import type { Configuration } from "../../raft/index.ts";
import type { Handshake } from "../../transport/peer-transport.ts";
import type { LogContext, NodeOptions, NodePorts } from "../context.ts";
import type { PeerValidation } from "./peer-validation.ts";

/** How often the node asks who is at its address in the log, and how long an answer may take. */
const ASK_EVERY_MS = 1000;
/** How long a start waits for the first answer. The old machine of a moved node may be gone. */
const FIRST_ANSWER_MS = 200;
/** The number of handshakes that are kept from the time before the log is recovered. */
const MAX_EARLY_CALLS = 16;

const HOW_TO_COPY = "to copy a cluster, restore a backup of it (docs/guide/backups.md)";

type DetectorContext = LogContext & Pick<NodePorts, "transport">;

/**
 * Keeps a node on a copied data directory away from the original cluster, whose addresses are in
 * its log. It acts only while the log has another address for this node than the options have. See
 * docs/internals/repair.md, "A copy at another address".
 */
export class CopyDetector {
  readonly #context: DetectorContext;
  readonly #validation: PeerValidation;
  readonly #mayStart = deferred<void>();
  readonly #earlyCalls: Handshake[] = [];
  /** The newest configuration that the log had at the start. */
  #recovered: Configuration | undefined;
  #hasStarted = false;
  #cancel: () => void = () => undefined;

  constructor(context: DetectorContext, validation: PeerValidation) {
    this.#context = context;
    this.#validation = validation;
    context.stopped.addEventListener("abort", () => {
      this.#cancel();
      this.#mayStart.resolve();
    });
  }

  /**
   * Resolves when the node may adopt `configuration`, or has stopped.
   * @param say called with the reason if the node avoids the addresses in it
   */
  async check(configuration: Configuration, say: (reason: string) => void): Promise<void> {
    const { members, nodeId, options, scheduler } = this.#context;
    const { nodes = [] } = configuration.membership;
    const logged = nodes.find((one) => one.nodeId === nodeId)?.peerAddress;
    const others = nodes.filter((one) => one.nodeId !== nodeId);
    const { peerAddress = logged } = options;
    if (logged === undefined || logged === peerAddress || others.length === 0) return;

    if (namesOnlyOtherAddresses(options, others)) {
      members.avoid(nodes.map((one) => one.peerAddress));
      const known = nodes.map((one) => `${one.nodeId}=${one.peerAddress}`).join(",");
      say(
        `this node may be a copy: its log has ${known}, and its configuration has none of these ` +
          `addresses, so it calls only the configured ones; ${HOW_TO_COPY}; if the node has only ` +
          `moved, run \`balsa members update ${nodeId} ${peerAddress}\`, or put the others' ` +
          "addresses from the log into cluster.voters or cluster.join",
      );
    }

    this.#recovered = configuration;
    for (const theirs of this.#earlyCalls.splice(0)) this.called(theirs);

    const cancel = scheduler.after(FIRST_ANSWER_MS, () => this.#mayStart.resolve());
    this.#watch(logged).catch(this.#context.fail);

    await this.#mayStart.promise;
    cancel();
    this.#hasStarted = true;
  }

  /** Trusts the log again if a member calls from its address there. An original calls no copy. */
  called(theirs: Handshake): void {
    const { identity, members = [] } = theirs;
    if (identity.clusterId !== this.#validation.ours().clusterId) return;
    if (this.#recovered === undefined) {
      if (this.#earlyCalls.push(theirs) > MAX_EARLY_CALLS) this.#earlyCalls.shift();
      return;
    }

    // The other nodes of a copy call too, but they name their new address.
    const { membership } = this.#recovered;
    const addressIn = (nodes: readonly Pick<Member, "nodeId" | "peerAddress">[] = []) =>
      nodes.find(({ nodeId }) => nodeId === identity.nodeId)?.peerAddress;
    const logged = addressIn(membership.nodes);
    const isInPlace = logged !== undefined && logged === addressIn(members);
    if (isInPlace && identity.nodeId !== this.#context.nodeId) this.#trustLog();
  }

  #trustLog(): void {
    this.#context.members.avoid([]);
    this.#mayStart.resolve();
  }

  /** Asks at this node's address in the log, until the log has another or this disk answers. */
  async #watch(logged: string): Promise<void> {
    const { fail, members, nodeId, scheduler, stopped, transport } = this.#context;
    const isUpdated = this.#hasStarted && members.node(nodeId)?.peerAddress !== logged;
    if (stopped.aborted || isUpdated) return;

    const ours = this.#validation.handshake(nodeId);
    const answer = await transport.contact(logged, ours, ASK_EVERY_MS).catch(() => undefined);
    if (stopped.aborted) return;

    if (answer?.identity.diskId !== ours.identity.diskId) {
      this.#cancel = scheduler.after(ASK_EVERY_MS, () => void this.#watch(logged).catch(fail));
    } else if (answer.identity.bootId === ours.identity.bootId) this.#trustLog();
    else {
      const message =
        `the data directory of ${nodeId} is a copy: the original runs at ${logged}; ` +
        `${HOW_TO_COPY}; to move the node, stop the original first, and copy its directory then`;
      fail(new FatalError("config", message));
    }
  }
}

/** Whether the options name other nodes, but none at an address that the log has. */
function namesOnlyOtherAddresses(options: NodeOptions, others: readonly Member[]): boolean {
  const { join = [], peerAddress, voterAddresses } = options;
  const voters = others.flatMap(({ nodeId }) => voterAddresses?.get(nodeId) ?? []);
  const configured = [...voters, ...join].filter((address) => address !== peerAddress);
  return configured.length > 0 && !others.some((one) => configured.includes(one.peerAddress));
}
