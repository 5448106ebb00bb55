import type { CallOptions, ClientPorts } from "../../client/calls.ts";
import { type Client, type ClientSettings, openClient } from "../../client/log-client.ts";
import type { Clock, Random } from "../../common/ports.ts";
import type { CallNetwork } from "../../wire/call-network.ts";
import { type SimHost, SimProcess } from "../cluster/host.ts";
import type { VirtualTime } from "../virtual-time.ts";
import type { CallerLink, SimCallNetwork } from "./network.ts";

export interface SimClientOptions extends ClientSettings, Pick<ClientPorts, "mistakes"> {
  /** Default: all nodes. The address of a simulated node is its name. */
  readonly endpoints?: readonly string[] | undefined;
}

/** What a client needs of a simulation. */
interface SimulatedCluster {
  readonly time: VirtualTime;
  readonly calls: SimCallNetwork;
  readonly hosts: readonly SimHost[];
}

/** The process of a program that uses the production client on a simulated clock and network. */
export class ClientProcess {
  readonly process: SimProcess;
  readonly clock: Clock;
  readonly link: CallerLink = { bytesPerMs: Infinity, isCut: () => false };
  /** Synchronous work of the program for each record that it handles. */
  recordWorkMs = 0;
  readonly #clients: Client[] = [];
  readonly #simulation: SimulatedCluster;
  readonly #random: Random;

  /** @param process default: one of its own; a node's, for a client that lives in it */
  constructor(
    simulation: SimulatedCluster,
    random: Random,
    process = new SimProcess(simulation.time),
  ) {
    this.#simulation = simulation;
    this.#random = random;
    this.process = process;
    this.clock = { ...simulation.time.clock(() => 0), nowMs: () => process.nowMs };
  }

  /** False while a client of it has met no cluster, and would take any. */
  get knowsItsCluster(): boolean {
    return this.#clients.every(({ clusterId }) => clusterId !== undefined);
  }

  async connect(
    { endpoints, mistakes, ...settings }: SimClientOptions = {},
    call?: CallOptions,
  ): Promise<Client> {
    const { hosts } = this.#simulation;
    const { scheduler } = this.process;
    const ports: ClientPorts = {
      clock: this.clock,
      scheduler,
      background: scheduler,
      endOfTick: (run) => scheduler.defer(run),
      random: this.#random,
      network: this.openNetwork(),
      mistakes,
    };
    const client = await openClient(
      ports,
      endpoints ?? hosts.map(({ nodeId }) => nodeId),
      settings,
      call,
    );
    this.#clients.push(client);
    return client;
  }

  /** Connections for single calls, as a program has them that uses gRPC alone. */
  openNetwork(): CallNetwork {
    return this.#simulation.calls.callerOf(this.process, this.link);
  }

  /** Takes the time that the program's own code needs for a record. */
  handle(): void {
    if (this.recordWorkMs > 0) this.process.work(this.recordWorkMs);
  }

  /** The process does nothing for so long, and then goes on. */
  stall(ms: number): Promise<void> {
    this.process.work(ms);
    return this.sleep(0);
  }

  /** Never resolves if the process ends meanwhile. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.process.scheduler.after(ms, resolve);
    });
  }
}
