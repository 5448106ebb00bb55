import type { CallOptions, ClientPorts } from "../../client/calls.ts";
import { type Client, type ClientSettings, openClient } from "../../client/log-client.ts";
import type { Random } from "../../common/ports.ts";
import type { CallNetwork } from "../../wire/call-port.ts";
import { SimProcess } from "../host.ts";
import type { Simulation } from "../simulation.ts";
import type { CallerLink } from "./network.ts";

export interface SimClientOptions extends ClientSettings {
  /** Default: all nodes. The address of a simulated node is its name. */
  readonly endpoints?: readonly string[] | undefined;
}

/** The process of a program that uses the production client on a simulated clock and network. */
export class ClientProcess {
  readonly process: SimProcess;
  readonly link: CallerLink = { bytesPerMs: Infinity, isCut: () => false };
  readonly #simulation: Simulation;
  readonly #random: Random;

  /** @param process default: one of its own; a node's, for a client that lives in it */
  constructor(simulation: Simulation, random: Random, process = new SimProcess(simulation.time)) {
    this.#simulation = simulation;
    this.#random = random;
    this.process = process;
  }

  connect({ endpoints, ...settings }: SimClientOptions = {}, call?: CallOptions): Promise<Client> {
    const { hosts, time } = this.#simulation;
    const { process } = this;
    const { scheduler } = process;
    const ports: ClientPorts = {
      clock: { ...time.clock(() => 0), nowMs: () => process.nowMs },
      scheduler,
      background: scheduler,
      endOfTick: (run) => scheduler.defer(run),
      random: this.#random,
      network: this.openNetwork(),
    };
    return openClient(ports, endpoints ?? hosts.map(({ nodeId }) => nodeId), settings, call);
  }

  /** Connections for single calls, as a program has them that uses gRPC alone. */
  openNetwork(): CallNetwork {
    return this.#simulation.calls.callerOf(this.process, this.link);
  }

  /** Never resolves if the process ends meanwhile. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.process.scheduler.after(ms, resolve);
    });
  }
}
