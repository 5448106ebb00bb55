import { LogError } from "../../../common/errors.ts";
import type { LogId } from "../../../common/log-id.ts";
import { type Random, randomInteger } from "../../../common/platform.ts";
import type { CallNetwork, RequestOf, ResponseOf } from "../../../wire/call-network.ts";
import { ClientProcess } from "../calls/client-process.ts";
import type { SimHost, SimProcess } from "../cluster/host.ts";
import type { Simulation } from "../cluster/simulation.ts";

const TIMEOUT_MS = 2000;

type Name = "Append" | "Read" | "Get" | "ResolveLog" | "AddPartitions";

/**
 * Makes raw calls for clients that misbehave on purpose. Unlike the library, they ask nodes that
 * are deposed, behind or gone, and they ignore backpressure. No call is retried.
 */
export class SingleCalls {
  readonly #simulation: Simulation;
  readonly #logId: LogId;
  readonly #network: CallNetwork;
  readonly #waiting = new Set<{ readonly what: string; readonly process: SimProcess }>();

  constructor(simulation: Simulation, logId: LogId) {
    this.#simulation = simulation;
    this.#logId = logId;
    this.#network = new ClientProcess(simulation, simulation.fork()).openNetwork();
  }

  /** Reads that running nodes have received and not answered. */
  get unanswered(): readonly string[] {
    return [...this.#waiting].flatMap(({ what, process }) => (process.alive ? [what] : []));
  }

  /** Picks a random node, for a client that does not know the leader. */
  anyHost(random: Random): SimHost {
    const hosts = this.#simulation.hosts.filter(({ retired }) => !retired);
    const host = hosts[randomInteger(random, 0, hosts.length - 1)];
    if (host === undefined) throw new Error("a simulation has nodes");
    return host;
  }

  hostNamed(name: string | undefined): SimHost | undefined {
    return this.#simulation.hosts.find(({ nodeId }) => nodeId === name);
  }

  /**
   * Makes one call. After a timeout the caller gives up but does not cancel, so the node still has
   * to answer a read.
   */
  call<N extends Name>(
    { nodeId, process }: SimHost,
    name: N,
    request: RequestOf<N>,
  ): Promise<ResponseOf<N> | LogError> {
    const { clusterId, time } = this.#simulation;
    const isRead = name !== "Append" && name !== "AddPartitions";
    const waiting = { what: `a call of ${name} at ${nodeId} since ${time.nowMs} ms`, process };
    if (isRead) this.#waiting.add(waiting);

    return new Promise((resolve) => {
      let isAnswered = false;
      const answer = (result: ResponseOf<N> | LogError): void => {
        isAnswered = true;
        this.#waiting.delete(waiting);
        resolve(result);
      };

      const channel = this.#network.channel(nodeId, clusterId, this.#logId);
      channel.unary(name, request, new AbortController().signal, !isRead).then(answer, answer);
      time.plan(TIMEOUT_MS, () => {
        if (!isAnswered) resolve(new LogError("TIMEOUT", "no answer", { outcome: "unknown" }));
      });
    });
  }
}
