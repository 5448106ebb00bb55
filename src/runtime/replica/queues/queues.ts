import { createHash } from "node:crypto";
import { LogError } from "../../../common/errors.ts";
import { unknownQueue } from "../../../common/log-errors.ts";
import { DEFAULT_QUEUE_WINDOW } from "../../../common/limits.ts";
import { sleep } from "../../../common/scope.ts";
import { MAX_NAME_BYTES } from "../../../statemachine/cursors.ts";
import { type Queue, stateOf, trimmedCount } from "../../../statemachine/queues.ts";
import type { ProposalQueue } from "../appends/proposals.ts";
import type { ReadGate } from "../reads/read-gate.ts";
import { requireFeature } from "../features.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { Dealer, type DealerPorts } from "./dealer.ts";
import { deletedQueue, noRoom, otherOptions, replacedQueue } from "./queue-errors.ts";
import { QueueTexts } from "./queue-texts.ts";
import type {
  JoiningWorker,
  QueueCommand,
  QueuesApi,
  QueueStatus,
  WantedQueue,
  WorkerPlace,
} from "./queues-api.ts";

const RETRY_STALLED_MS = 1000;

/** Creates the queues of a log, and runs a dealer for each while this node leads. */
export class Queues implements QueuesApi {
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  readonly #gate: ReadGate;
  readonly #dealers = new Map<number, Dealer>();
  /** The errors of the queues whose jobs this node cannot read. */
  readonly #stalls = new Map<number, LogError>();
  readonly #stopping = new AbortController();

  /** @param gate confirms that this node still leads */
  constructor(context: ReplicaContext, proposals: ProposalQueue, gate: ReadGate) {
    this.#context = context;
    this.#proposals = proposals;
    this.#gate = gate;
  }

  async join(wanted: WantedQueue, worker: JoiningWorker): Promise<WorkerPlace> {
    const { id, name } = wanted;
    const known = await this.#confirmed(name);
    if (id !== undefined && known?.id !== id)
      throw known === undefined ? deletedQueue(name) : replacedQueue(name);
    const queue = known ?? (await this.#create(wanted));
    const mismatch = otherOptions(wanted, queue.definition);
    if (mismatch !== undefined) throw mismatch;
    const dealer = this.#dealerOf(queue);
    dealer.readFrom(wanted.reader);
    return dealer.pool.join(worker);
  }

  async command(name: string, command: QueueCommand): Promise<number> {
    const queue = await this.#confirmed(name);
    if (queue === undefined) throw unknownQueue(name);
    return this.#dealerOf(queue).command(command);
  }

  all(): readonly QueueStatus[] {
    return this.#context.state.queues.all().map((queue) => this.#statusOf(queue));
  }

  find(name: string): QueueStatus | undefined {
    const queue = this.#context.state.queues.find(hashOf(name));
    return queue && this.#statusOf(queue);
  }

  /** Called at every change of role, term, leader or readiness. */
  leaderChanged(): void {
    if (!this.#leads) {
      if (this.#dealers.size > 0) this.#endDealers(this.#context.leader.refusal());
      return;
    }
    // The leases of the workers that hold jobs begin now, even if no worker comes.
    for (const queue of this.#context.state.queues.all()) this.#dealerOf(queue);
  }

  /** The reason why this node cannot read the jobs of a queue, if there is one. */
  get stall(): string | undefined {
    const [error] = this.#stalls.values();
    return error && `it cannot read the jobs of a queue: ${error.message}`;
  }

  stop(reason: LogError): void {
    this.#stopping.abort(reason);
    this.#endDealers(reason);
  }

  #endDealers(reason: LogError): void {
    for (const dealer of this.#dealers.values()) dealer.end(reason);
    this.#dealers.clear();
  }

  get #leads(): boolean {
    return this.#proposals.open && this.#context.leader.stoppedBy === undefined;
  }

  /**
   * Looks up a queue once a majority has confirmed this leader. A replaced leader would not know
   * the newest deals, and would tell a worker that its jobs were taken.
   */
  async #confirmed(name: string): Promise<Queue | undefined> {
    checkName(name);
    if (!this.#leads) throw this.#context.leader.refusal();
    await this.#gate.pass();
    return this.#context.state.queues.find(hashOf(name));
  }

  async #create(wanted: WantedQueue): Promise<Queue> {
    const { byKey, name, source, window = DEFAULT_QUEUE_WINDOW } = wanted;
    const { state } = this.#context;
    requireFeature(this.#context, "queues");
    const next = await firstOffset(wanted);
    const hash = hashOf(name);
    // The entry has no effect if another worker is faster, or if the log is full by then.
    if (state.queues.find(hash) === undefined && window <= state.queues.room) {
      const storedName = new QueueTexts(this.#context, hash).seal(name);
      const queue = { hash, name: storedName, source, byKey, window };
      const result = await new Promise((settle) =>
        this.#proposals.appendForQueue([], { control: "createQueue", queue, next }, settle),
      );
      if (result instanceof LogError) throw result;
    }
    const created = state.queues.find(hash);
    if (created === undefined) throw noRoom(name, window, state.queues);
    return created;
  }

  /** @throws LogError if this node does not lead */
  #dealerOf(queue: Queue): Dealer {
    if (!this.#leads) throw this.#context.leader.refusal();
    for (const [id, { hasEnded }] of this.#dealers) if (hasEnded) this.#dealers.delete(id);
    const ports: DealerPorts = {
      proposals: this.#proposals,
      stalled: (error, retry) => void this.#stalled(queue, error, retry),
    };
    const dealer = this.#dealers.get(queue.id) ?? new Dealer(this.#context, ports, queue);
    this.#dealers.set(queue.id, dealer);
    return dealer;
  }

  /** Repeats a read that keeps failing, also as a follower, to learn when this node is fit. */
  async #stalled({ id }: Queue, error: LogError, retry: () => Promise<void>): Promise<void> {
    const { scheduler, state, tracer } = this.#context;
    if (this.#stalls.has(id)) return;
    tracer.trace("queue.stalled", { reason: error.message });
    this.#stalls.set(id, error);
    const { signal } = this.#stopping;
    while (!signal.aborted && state.queues.get(id) !== undefined) {
      try {
        await sleep(scheduler, RETRY_STALLED_MS, signal);
        await retry();
        break;
      } catch (thrown) {
        const { code } = LogError.from(thrown);
        // No node can read these records any more.
        if (code === "OFFSET_TRIMMED" || code === "LOG_NOT_FOUND") break;
        this.#context.unexpected(thrown);
      }
    }
    this.#stalls.delete(id);
  }

  #statusOf(queue: Queue): QueueStatus {
    const texts = new QueueTexts(this.#context, queue.definition.hash);
    const dealer = this.#dealers.get(queue.id);
    const present = (dealer?.pool.connected() ?? []).filter(({ isLost }) => !isLost);
    return {
      queue,
      name: texts.open(queue.definition.name),
      workers: present.map(({ delivered, holder, options: { name, places } }) => {
        return { id: holder.id, name, places, running: delivered.size };
      }),
      trimmed: (logStartOffset) => trimmedCount(queue, logStartOffset),
      stateOf,
      errorOf: ({ error = "" }) => texts.open(error) ?? "",
      keyOf: (offset) => dealer?.keyOf(offset),
    };
  }
}

/** @throws LogError OFFSET_TRIMMED | OFFSET_BEYOND_END if the source does not have that offset */
async function firstOffset({ first, name, reader }: WantedQueue): Promise<number> {
  const { highWatermark, logStartOffset } = await reader().offsets("linearizable");
  if (first === undefined) return logStartOffset;
  if (first >= logStartOffset && first <= highWatermark) return first;
  const code = first < logStartOffset ? "OFFSET_TRIMMED" : "OFFSET_BEYOND_END";
  throw new LogError(code, `the queue "${name}" cannot begin at offset ${first}`, {
    logStartOffset,
    hint: `give an offset from ${logStartOffset} to ${highWatermark}`,
  });
}

function checkName(name: string): void {
  const bytes = Buffer.byteLength(name);
  if (bytes > 0 && bytes <= MAX_NAME_BYTES) return;
  const message = `the name of a queue must have 1 to ${MAX_NAME_BYTES} bytes, not ${bytes}`;
  throw new LogError("INVALID_ARGUMENT", message);
}

function hashOf(name: string): string {
  return createHash("sha256").update(`queue ${name}`).digest("hex").slice(0, 32);
}
