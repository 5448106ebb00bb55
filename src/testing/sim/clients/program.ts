import { partitionHandle } from "../../../client/topics/partition-handle.ts";
import type { Client } from "../../../client/log-client.ts";
import type { Log } from "../../../client/log.ts";
import { type ErrorCode, LogError } from "../../../common/errors.ts";
import { DEFAULT_LOG, isDefaultLog } from "../../../common/log-id.ts";
import { randomInteger } from "../../../common/platform.ts";
import type { ClientProcess } from "../calls/client-process.ts";
import { ProducerStates } from "./producer-states.ts";
import { RestartedProgram } from "./restarted-program.ts";

/**
 * The retry limits of clients. Two are so short that calls give up during faults, and the last is
 * the default.
 */
const TIMEOUT_MS = [1500, 4000, 30_000] as const;
/** A correct program never gets these errors from a correct library. */
const UNEXPECTED_CODES: ReadonlySet<ErrorCode> = new Set([
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
  "RECORD_TOO_LARGE",
  "SEQUENCE_CONFLICT",
]);

/** One run of a program, from its start to its end or crash. */
export interface Run {
  readonly client: Client;
  /** The log that the program works on. */
  readonly log: Log;
  readonly host: ClientProcess;
}

/** A user's program on the production client. After a start, it knows only what the log says. */
export abstract class Program extends RestartedProgram {
  /** Works until the clients are stopped, or throws. */
  protected abstract main(run: Run): Promise<void>;

  /** Converts an error that the program has caught, and records it if it is unexpected. */
  protected note(thrown: unknown): LogError {
    const error = LogError.from(thrown);
    const { operations } = this;
    if (error.code === "CLUSTER_MISMATCH") operations.report("otherCluster");
    if (!(thrown instanceof LogError) || this.isUnexpected(error.code)) {
      operations.programs.surprises.push({
        client: this.name,
        timeMs: operations.nowMs,
        error: `${thrown instanceof LogError ? error.code : "an exception"}: ${error.message}`,
      });
    }
    return error;
  }

  protected isUnexpected(code: ErrorCode): boolean {
    return UNEXPECTED_CODES.has(code) || this.#isWronglyMissed(code);
  }

  /**
   * Returns true if the error reports a log as missing although no client has asked to delete it.
   */
  #isWronglyMissed(code: ErrorCode): boolean {
    const { operations } = this;
    return code === "LOG_NOT_FOUND" && !isDefaultLog(operations.log) && !operations.mayBeDeleted;
  }

  /** Opens the program's log. Returns undefined if its name meanwhile belongs to a later log. */
  async #open(client: Client): Promise<Log | undefined> {
    const { id, name } = this.operations.log;
    if (id === DEFAULT_LOG.id) return client;
    if (this.random.next() < 0.5) return partitionHandle(client, name, id);
    const log = partitionHandle(client, name);
    await log.offsets();
    return log.id === id ? log : undefined;
  }

  protected async runOnce(host: ClientProcess): Promise<void> {
    const { simulation } = this.operations;
    host.link.observer = new ProducerStates((event) => this.operations.report(event));

    const members = simulation.members.map(({ nodeId }) => nodeId);
    const first = randomInteger(this.random, 0, members.length - 1);
    // With one endpoint, the client has to learn the others.
    const endpoints = this.random.next() < 0.3 ? members.slice(first, first + 1) : members;
    const retry = { maxElapsedMs: this.oneOf(...TIMEOUT_MS) };

    try {
      const client = await host.connect({ endpoints, retry });
      // A program that starts while another cluster answers is right to use that one.
      if (client.clusterId !== (simulation.clusterId ?? client.clusterId)) return;

      const log = await this.#open(client);
      if (log !== undefined) {
        await this.main({ client, log, host }).catch((thrown: unknown) => this.note(thrown));
      }
      await client.close();
    } catch (thrown) {
      this.note(thrown);
    }
  }
}
