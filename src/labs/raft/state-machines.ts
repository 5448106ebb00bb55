import { shown } from "../lab.ts";
import { commandText, entryAt, type NodeState } from "./node-state.ts";
import { Violation } from "./properties.ts";

/** An entry as the first node applied it, and the state of the state machine after it. */
interface Applied {
  readonly node: string;
  readonly command: string | null;
  readonly state: string;
}

/** The state machines of all nodes. They throw a `Violation` when they get a wrong input. */
export class StateMachines {
  readonly #applied: Applied[] = [];
  readonly #lastApplied = new Map<string, number>();
  /** The commands of the clients, each with its index once it is applied. */
  readonly #commands = new Map<string, number | undefined>();

  newCommand(): string {
    const command = `order ${this.#commands.size + 1}`;
    this.#commands.set(command, undefined);
    return command;
  }

  lastApplied(node: string): number {
    return this.#lastApplied.get(node) ?? 0;
  }

  hasApplied(node: string, command: string): boolean {
    return this.lastApplied(node) >= (this.#commands.get(command) ?? Infinity);
  }

  stateAt(index: number): string {
    return this.#applied[index - 1]?.state ?? "";
  }

  crashed(node: string): void {
    this.#lastApplied.delete(node);
  }

  apply(node: string, index: number, command: string | null): void {
    const next = this.lastApplied(node) + 1;
    if (index !== next) {
      const needs = next === 1 ? "is empty, and needs entry 1" : `needs entry ${next} next`;
      const message = `${node} applies entry ${shown(index)}, but its state machine ${needs}.`;
      throw new Violation("Apply Order", message, node);
    }
    this.#lastApplied.set(node, index);
    const objection = this.#objectionTo(index, command);
    if (objection !== undefined) {
      const message = `${node} applies ${commandText(command)} at index ${index}, ${objection}.`;
      throw new Violation("State Machine Safety", message, node, index);
    }
    if (command !== null) this.#commands.set(command, index);
    this.#applied[index - 1] ??= { node, command, state: `${index} entries, up to ${command}` };
  }

  restore(node: string, index: number, state: string): void {
    const restores = `${node} restores a snapshot up to entry ${shown(index)}`;
    const last = this.lastApplied(node);
    if (index < last) {
      throw new Violation("Apply Order", `${restores}, but has applied entry ${last}.`, node);
    }
    if (!(index <= this.#applied.length) || state !== this.stateAt(index)) {
      const message = `${restores}, but no state machine had the state ${shown(state)} there.`;
      throw new Violation("State Machine Safety", message, node);
    }
    this.#lastApplied.set(node, index);
  }

  /**
   * Checks that a node's `status()` agrees with the last entry that it has applied. The checks of
   * the logs rely on that status.
   */
  compare(node: string, state: NodeState): void {
    const index = this.lastApplied(node);
    if (index <= state.snapshotIndex) return;
    const has = `${node} has applied entry ${index}`;
    if (index > state.commitIndex) {
      const message = `${has}, but its commitIndex is ${state.commitIndex}.`;
      throw new Violation("Apply Order", message, node, index);
    }
    if (entryAt(state, index)?.command !== this.#applied[index - 1]?.command) {
      const message = `${has}, but its log does not have that command there.`;
      throw new Violation("State Machine Safety", message, node, index);
    }
  }

  #objectionTo(index: number, command: string | null): string | undefined {
    const first = this.#applied[index - 1];
    if (first !== undefined && first.command !== command) {
      return `where ${first.node} has applied ${commandText(first.command)}`;
    }
    if (command === null) return undefined;
    if (!this.#commands.has(command)) return "which no client has proposed (a no-op is null)";
    const earlier = this.#commands.get(command) ?? index;
    return earlier === index ? undefined : `but that command already has the index ${earlier}`;
  }
}
