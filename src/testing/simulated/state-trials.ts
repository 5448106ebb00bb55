import type { LogRecord } from "../../client/record.ts";
import { MachineCalls } from "../../embedding/machine-calls.ts";
import { withOwnBytes } from "../../embedding/state-applier.ts";
import type { ObservedSnapshot } from "../../embedding/state-context.ts";
import type { AnyStateMachine } from "../../embedding/state-machine.ts";

/** A call of `apply` on a node. */
export interface Command {
  readonly record: LogRecord;
  readonly position: string | undefined;
}

export const NOT_DETERMINISTIC =
  "apply() may depend only on the state and the record: put random numbers and times in the record";
const INCOMPLETE = "snapshot() must save every field, and restore() must replace the whole state";
const NOT_FROZEN =
  "snapshot() reads the live state: with freezesSnapshot, it must copy it before its first chunk";
const SHARED = "the option stateMachine must return a separate state for each name";

/**
 * Tests a state machine on spare instances, so that the machines of the nodes get no call that they
 * would not get in production. Each method throws if it finds a mistake.
 */
export class StateTrial {
  /** The size of all snapshots that `rehearse` has taken. */
  rehearsedBytes = 0;
  readonly #original: MachineCalls<unknown>;
  /** Applies the same records as `#original`. */
  readonly #twin: MachineCalls<unknown>;
  /** Never applies a record, so it knows only what snapshots contain. */
  readonly #restored: AnyStateMachine;
  /** The snapshot after the previous record. */
  #previous: { readonly bytes: Buffer; readonly command: Command } | undefined;

  constructor(original: AnyStateMachine, twin: AnyStateMachine, restored: AnyStateMachine) {
    this.#original = callsOf(original);
    this.#twin = callsOf(twin);
    this.#restored = restored;
  }

  /** Applies the next record twice, and restores the snapshots from before and after it. */
  async rehearse(command: Command): Promise<void> {
    const { position, record } = command;
    const previous = this.#previous;
    const before = await this.#twin.digest();

    const apply = () => this.#original.apply(withOwnBytes(record), position);
    const interrupted = await this.#snapshot(apply);
    const after = await this.#original.digest();
    expectDigest("a machine that got no record", await this.#twin.digest(), before, SHARED);

    await this.#twin.apply(withOwnBytes(record), position);
    const again = await this.#twin.digest();
    expectDigest("a second machine with the same records", again, after, NOT_DETERMINISTIC);

    if (previous !== undefined) {
      // The undisturbed snapshot comes first, so that only the record can explain a second failure.
      const calm = await this.#restore(previous.bytes, previous.command);
      expectDigest("a snapshot that was restored twice", calm, before, INCOMPLETE);
      const disturbed = await this.#restore(interrupted, previous.command);
      expectDigest("a snapshot that began before the record", disturbed, before, NOT_FROZEN);
    }

    const bytes = await this.#snapshot();
    expectDigest("a restored snapshot", await this.#restore(bytes, command), after, INCOMPLETE);
    this.#previous = { bytes, command };
  }

  async restore(snapshot: ObservedSnapshot): Promise<void> {
    const digest = await snapshot.restoreInto(this.#restored);
    const causes = `${INCOMPLETE}. If they do, ${NOT_FROZEN}`;
    expectDigest("the restored state", digest, snapshot.digest, causes);
  }

  /** Takes a snapshot. `meanwhile` runs when a node would go on applying. */
  async #snapshot(meanwhile?: () => unknown): Promise<Buffer> {
    const chunks = await this.#original.snapshot();
    if (chunks.isFrozen) await meanwhile?.();
    const copies: Uint8Array[] = [];
    for (let chunk = await chunks.next(); chunk !== undefined; chunk = await chunks.next()) {
      copies.push(chunk.slice());
      this.rehearsedBytes += chunk.length;
    }
    await chunks.close();
    if (!chunks.isFrozen) await meanwhile?.();
    return Buffer.concat(copies);
  }

  /** Restores the state after a command, and returns its digest. */
  async #restore(bytes: Buffer, { position, record }: Command): Promise<string | undefined> {
    const calls = callsOf(this.#restored);
    // Even a small snapshot is cut, because a node does not preserve the boundaries of chunks.
    const halves = [bytes.subarray(0, bytes.length >> 1), bytes.subarray(bytes.length >> 1)];
    await calls.restore({ covered: record.offset + 1, bytes: bytes.length }, halves, position);
    return calls.digest();
  }
}

/** Calls a machine as a node does, but without warnings about slow methods. */
function callsOf(machine: AnyStateMachine): MachineCalls<unknown> {
  return new MachineCalls(machine, { nowMs: () => 0, wallMs: () => 0 }, () => undefined);
}

function expectDigest(what: string, actual: unknown, expected: unknown, cause: string): void {
  if (actual === expected) return;
  throw new Error(`${what} has the digest ${String(actual)}, not ${String(expected)}. ${cause}`);
}
