import type { NodeId } from "../../../src/common/brand.ts";
import type { RaftStatus } from "../../../src/raft/index.ts";
import { checkRead } from "../support/cluster-properties.ts";
import { type View, viewOf } from "../support/history.ts";
import { ENTRY_BYTES, raftConfig } from "../support/raft-config.ts";
import { TestDisk } from "../support/test-disk.ts";
import { type Packet, type Simulation, TestNode } from "../support/test-node.ts";
import { type Bound, entriesPerMessageOf, foundersOf, idsOf } from "./bounds.ts";
import { cloneNode, fingerprintOf } from "./reflection.ts";

/** Something that happens to one node. */
export interface Input {
  /** The position of the node in the cluster. */
  readonly at: number;
  /** Inputs with equal keys have equal effects on a state. */
  readonly key: string | number;
  /** The same in the words of a scenario. */
  readonly commands: readonly string[];
  /** Changes the node, or returns its next boot. */
  run(node: TestNode): TestNode | void;
}

/** The arrival of a packet. */
export interface Delivery extends Input {
  readonly from: number;
}

export interface Transition {
  readonly next: NodeState;
  readonly sent: readonly Delivery[];
}

/** A node that never changes again. */
export interface NodeState {
  readonly id: number;
  readonly node: TestNode;
  readonly status: RaftStatus;
  readonly view: View;
  readonly transitions: Map<Input["key"], Transition>;
}

/**
 * All states that single nodes have reached. Many states of the cluster share each of them, so the
 * core runs once for each state and input, and the search mostly looks up the result.
 */
export class NodeStates {
  readonly initial: readonly NodeState[];
  readonly #ids: readonly NodeId[];
  readonly #states = new Map<string, NodeState>();
  readonly #deliveries = new Map<string, Delivery>();
  #sent: Delivery[] = [];

  constructor(bound: Bound, checked: boolean) {
    this.#ids = idsOf(bound);
    const founders = foundersOf(bound);
    const limits = { maxAppendEntriesBytes: entriesPerMessageOf(bound) * ENTRY_BYTES };
    const simulation: Simulation = {
      nowMs: () => 0,
      send: (packet: Packet) => void this.#sent.push(this.#deliveryOf(packet)),
      stepped: ({ nodeId, readFloors }, _event, effects) => {
        for (const effect of effects) {
          if (effect.type === "readReady") {
            checkRead(nodeId, effect.index, readFloors[effect.requestId]);
          }
        }
      },
    };
    this.initial = this.#ids.map((id) => {
      const config = raftConfig(id, founders.includes(id) ? founders : [], limits);
      const node = new TestNode({ config, disk: new TestDisk(), simulation, seed: 1, checked });
      node.start();
      return this.#settled(node);
    });
  }

  get size(): number {
    return this.#states.size;
  }

  /** Applies the input, and lets the disk finish its writes unless it hangs. */
  step(state: NodeState, input: Input): Transition {
    const known = state.transitions.get(input.key);
    if (known !== undefined) return known;
    this.#sent = [];
    const node = cloneNode(state.node);
    const transition = { next: this.#settled(input.run(node) ?? node), sent: this.#sent };
    state.transitions.set(input.key, transition);
    return transition;
  }

  #settled(node: TestNode): NodeState {
    while (node.settle());
    const key = fingerprintOf(node);
    const state = this.#states.get(key) ?? {
      id: this.#states.size,
      node,
      status: node.status,
      view: viewOf(node),
      transitions: new Map(),
    };
    this.#states.set(key, state);
    return state;
  }

  #deliveryOf(packet: Packet): Delivery {
    const text = JSON.stringify(packet);
    const delivery = this.#deliveries.get(text) ?? {
      at: this.#ids.indexOf(packet.to),
      key: this.#deliveries.size,
      commands: [],
      run: (node: TestNode) => node.receive(packet),
      from: this.#ids.indexOf(packet.from),
    };
    this.#deliveries.set(text, delivery);
    return delivery;
  }
}
