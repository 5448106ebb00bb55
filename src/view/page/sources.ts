import type { Overview } from "../../common/scene/overview.ts";
import type { JobsQuery, QueueAction, QueuePage } from "../../common/scene/queue-page.ts";
import type { LogSummary, SceneHead, SceneRecord } from "../../common/scene/scene.ts";
import { SANDBOX_VERBS, type SandboxAction, type Scenario } from "../../sim/sandbox/scenario.ts";
import type { SceneHistory } from "../history.ts";
import type { BrokenRule, FromWorker, Request, ToWorker } from "../sandbox/messages.ts";
import { type Deferred, deferred } from "../../common/promises.ts";
import type { Shown } from "./address.ts";
import { failureOf } from "./answers.ts";

/** Where the page gets its scene from: simulated nodes, running nodes, or a file. */
export interface Source {
  readonly head: SceneHead;
  /** Performs an action on the nodes. Its `atMs` is the moment that the page shows. */
  act(action: SandboxAction): void;
  /**
   * Requests bytes or a table as they are at `atMs`. Running nodes answer with their current state.
   */
  ask(request: Request, atMs: number): Promise<unknown>;
  /** The logs of the live cluster or of the recorded test, from the server's latest answer. */
  readonly logs?: readonly LogSummary[];
  /** Requests the overview of running nodes. */
  overview?(): Promise<Overview>;
  /** Announces that the page is about to show `timeMs`. */
  reach(timeMs: number): void;
  close(): void;
}

/** The notifications that a source sends to the page, besides the records that it adds. */
export interface Listener {
  /** Called when something has changed, so that the page draws again. */
  changed(): void;
  /** The head of the scene arrived: the page may begin to play. */
  opened(head: SceneHead): void;
  /** Called with one line for the user that says what failed and what to do. */
  failed(message: string): void;
  /** Called when a replay has ended, with its first violation if it had one. */
  judged(violation: BrokenRule | undefined): void;
  /** Called when an action of the user has changed the scenario. */
  forked(scenario: Scenario): void;
}

/** The simulation runs at least this far ahead of what is shown. */
const AHEAD_MS = 400;

/** Simulated nodes in a worker beside the page. */
export class SimulatedSource implements Source {
  readonly head: SceneHead;
  readonly #worker = new Worker("worker.js", { type: "module" });
  readonly #history: SceneHistory;
  readonly #listener: Listener;
  readonly #asked = new Map<number, Deferred<unknown>>();
  #scenario: Scenario | undefined;
  #run = 0;
  #requests = 0;
  #askedMs = 0;

  constructor(
    shown: Shown & { readonly source: "sandbox" | "run" },
    startMs: number,
    history: SceneHistory,
    listener: Listener,
  ) {
    this.#history = history;
    this.#listener = listener;
    this.#worker.onmessage = ({ data }: MessageEvent<FromWorker>) => this.#received(data);
    this.#worker.onerror = () => listener.failed("the simulation stopped: reload the page");
    const seed = shown.source === "run" ? shown.options.seed : shown.scenario.seed;
    this.head = {
      balsaScene: 1,
      verbs: shown.source === "run" ? [] : SANDBOX_VERBS,
      isLive: false,
      title: shown.source === "run" ? `Simulation of seed ${seed}` : `Sandbox, seed ${seed}`,
    };
    if (shown.source === "run")
      this.#send({ type: "replay", run: ++this.#run, options: shown.options });
    else this.#open(shown.scenario, undefined, startMs);
  }

  act(action: SandboxAction): void {
    if (this.#scenario === undefined) return;
    const { atMs } = action;
    // Later actions belong to the run that the user is leaving, and are dropped.
    const earlier = this.#scenario.actions.filter((each) => each.atMs <= atMs);
    const scenario = { ...this.#scenario, actions: [...earlier, action] };
    // The user may act before the simulation has reached `atMs`. The page then lacks the time
    // between.
    const knownMs = Math.min(atMs, this.#history.endMs);
    this.#history.forkAt(knownMs);
    this.#open(scenario, knownMs === 0 ? undefined : knownMs, atMs);
    this.#listener.forked(scenario);
  }

  ask(request: Request, atMs: number): Promise<unknown> {
    const id = ++this.#requests;
    const answer = deferred<unknown>();
    this.#asked.set(id, answer);
    this.#send({ type: "ask", id, request, atMs });
    return answer.promise;
  }

  reach(timeMs: number): void {
    if (timeMs + AHEAD_MS <= this.#askedMs) return;
    this.#askedMs = timeMs + 2 * AHEAD_MS;
    this.#send({ type: "continue", untilMs: this.#askedMs });
  }

  close(): void {
    this.#worker.terminate();
  }

  #open(scenario: Scenario, afterMs: number | undefined, reachMs: number): void {
    this.#scenario = scenario;
    this.#askedMs = reachMs + AHEAD_MS;
    const run = ++this.#run;
    this.#send({ type: "open", run, scenario, afterMs, untilMs: this.#askedMs });
  }

  #send(message: ToWorker): void {
    this.#worker.postMessage(message);
  }

  #received(message: FromWorker): void {
    if (message.type === "answered") {
      const { id, value, error } = message;
      if (error === undefined) this.#asked.get(id)?.resolve(value);
      else this.#asked.get(id)?.reject(new Error(error));
      this.#asked.delete(id);
      return;
    }
    if (message.run !== this.#run) return;
    if (message.type === "records") {
      for (const record of message.records) this.#history.add(record);
      this.#history.add({ kind: "time", timeMs: message.nowMs });
    } else if (message.type === "failed")
      this.#listener.failed(
        `The simulation stopped: ${message.error}. Go back, and do something else.`,
      );
    else this.#listener.judged(message.violation);
    this.#listener.changed();
  }
}

/** How much of the history of running nodes the page keeps. */
const KEPT_MS = 600_000;
const LIST_LOGS_EVERY_MS = 2000;

/** A source for running nodes or a recording, which the page's server sends. */
export class ServedSource implements Source {
  head: SceneHead = { balsaScene: 1, verbs: [], isLive: false, title: "" };
  logs: readonly LogSummary[] = [];
  readonly #history: SceneHistory;
  readonly #listener: Listener;
  /** The query string that names the log in a request. */
  readonly #query: string;
  readonly #headers: HeadersInit;
  readonly #closing = new AbortController();

  constructor(token: string, shown: Shown, history: SceneHistory, listener: Listener) {
    const log = "log" in shown ? shown.log : undefined;
    this.#query = log === undefined ? "" : `?${new URLSearchParams({ log }).toString()}`;
    this.#headers = { authorization: `Bearer ${token}` };
    this.#history = history;
    this.#listener = listener;
    void this.#follow();
    void this.#followLogs(shown.source === "live");
  }

  act({ verb, node, value }: SandboxAction): void {
    void this.#post("act", { verb, node, value }).catch((thrown: unknown) => this.#fail(thrown));
  }

  async ask(request: Request): Promise<unknown> {
    return (await this.#post("table" in request ? "table" : "inspect", request)).json();
  }

  async overview(): Promise<Overview> {
    const response = await fetch("overview", { headers: this.#headers });
    if (!response.ok) throw new Error(await reasonOf(response));
    return (await response.json()) as Overview;
  }

  async queues(query: JobsQuery): Promise<QueuePage> {
    return (await (await this.#post("queues", query)).json()) as QueuePage;
  }

  async changeQueue(action: QueueAction): Promise<void> {
    await this.#post("change-queue", action);
  }

  reach(): void {}

  close(): void {
    this.#closing.abort();
  }

  /** Reads the stream of records, and requests it again if it ends too early. */
  async #follow(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      try {
        await this.#read();
        if (!this.head.isLive) return;
      } catch (thrown) {
        if (this.#closing.signal.aborted) return;
        this.#fail(thrown);
      }
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }

  async #followLogs(isLive: boolean): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      try {
        const response = await fetch("logs", { headers: this.#headers, signal });
        if (response.ok) this.logs = (await response.json()) as readonly LogSummary[];
        this.#listener.changed();
      } catch {
        // The request for the scene reports the same failure.
      }
      if (!isLive) return;
      await new Promise((resolve) => setTimeout(resolve, LIST_LOGS_EVERY_MS));
    }
  }

  async #read(): Promise<void> {
    const { signal } = this.#closing;
    const response = await fetch(`scene${this.#query}`, { headers: this.#headers, signal });
    // The last picture of a deleted log would show nodes that do not answer.
    if (response.status === 404) this.#history.clear();
    if (!response.ok || response.body === null) throw new Error(await reasonOf(response));
    this.#history.clear();
    let rest = "";
    let isFirst = true;
    for await (const text of textsOf(response.body)) {
      const lines = `${rest}${text}`.split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) {
        if (isFirst) this.#open(JSON.parse(line) as SceneHead);
        else this.#history.add(JSON.parse(line) as SceneRecord);
        isFirst = false;
      }
      if (this.#history.endMs - this.#history.startMs > 1.1 * KEPT_MS && this.head.isLive)
        this.#history.forgetBefore(this.#history.endMs - KEPT_MS);
      this.#listener.changed();
    }
  }

  #open(head: SceneHead): void {
    this.head = head;
    this.#listener.opened(head);
  }

  async #post(path: string, body: object): Promise<Response> {
    const headers = { ...this.#headers, "content-type": "application/json" };
    const response = await fetch(`${path}${this.#query}`, {
      method: "POST",
      headers,
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(await reasonOf(response));
    return response;
  }

  #fail(thrown: unknown): void {
    this.#listener.failed(failureOf(thrown));
  }
}

async function reasonOf(response: Response): Promise<string> {
  if (response.status === 401)
    return "open the address that balsa printed: it has the token behind the #";
  try {
    return ((await response.json()) as { readonly message: string }).message;
  } catch {
    return `the server answered ${response.status}`;
  }
}

async function* textsOf(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    yield decoder.decode(value, { stream: true });
  }
}

/** A recording that the user opened from a file. */
export class FileSource implements Source {
  readonly head: SceneHead;

  /** @throws Error if the text is not a scene */
  constructor(text: string, history: SceneHistory, listener: Listener) {
    const [first = "", ...lines] = text.split("\n");
    const head = JSON.parse(first) as SceneHead;
    if ((head.balsaScene as unknown) !== 1)
      throw new Error("the first line is not that of a scene");
    this.head = { ...head, verbs: [], isLive: false };
    for (const line of lines) if (line !== "") history.add(JSON.parse(line) as SceneRecord);
    listener.opened(this.head);
  }

  act(): void {}

  ask(): Promise<never> {
    return Promise.reject(new Error("a recording has neither the files nor the records"));
  }

  reach(): void {}
  close(): void {}
}
