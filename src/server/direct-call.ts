import { LogError } from "../common/errors.ts";
import type { LogId } from "../common/log-id.ts";
import { inMicrotask } from "../common/promises.ts";
import type { ClientListener, ServerDuplex, ServerListener } from "../wire/call-network.ts";
import { asReceived } from "../wire/error-fields.ts";
import type { Method, Received } from "../wire/method.ts";

interface DirectTarget<Request, Response> {
  readonly method: Method<Request, Response>;
  readonly logId: LogId;
  /** Returns the request, or an error if the caller is bound to another cluster. */
  readonly admit: (request: Received<Request>) => Received<Request>;
  /** Set if the responses hold none of the node's bytes, so that they need no copy. */
  readonly sharesResponses?: boolean;
  /** Schedules the delivery of requests. */
  readonly later: (deliver: () => void) => void;
}

export interface DirectListener<Response> extends ClientListener<Response> {
  /** Receives the responses instead of `message`, if the caller reads them at its own pace. */
  offer?(response: Response, taken?: () => void): void;
  /** Drops the offered responses that the caller has not taken. */
  withdraw?(): void;
}

/**
 * A call within the process. Each side hears the other a moment later, so none is re-entered. The
 * codecs check the messages, and give each side bytes of its own.
 */
export class DirectCall<Request, Response> implements ServerDuplex<Request, Response> {
  readonly logId: LogId;
  cancelled = false;
  readonly #target: DirectTarget<Request, Response>;
  readonly #client: DirectListener<Response>;
  #server: ServerListener<Request> | undefined;
  readonly #unread: (Received<Request> | "end")[] = [];
  readonly #onClose: (() => void)[] = [];
  #takesRequests = true;
  #isPaused = false;
  #owesDrain = false;
  #isOver = false;

  constructor(target: DirectTarget<Request, Response>, client: DirectListener<Response>) {
    this.logId = target.logId;
    this.#target = target;
    this.#client = client;
  }

  /** Returns false if the caller should wait for `drain`. */
  send(request: Request): boolean {
    if (!this.#takesRequests) return false;

    const { method, later } = this.#target;
    this.#unread.push(method.requestDeserialize(method.requestSerialize(request)));
    later(this.#deliver);

    this.#owesDrain ||= this.#isPaused;
    return !this.#owesDrain;
  }

  endRequests(): void {
    if (!this.#takesRequests) return;
    this.#takesRequests = false;
    this.#unread.push("end");
    this.#target.later(this.#deliver);
  }

  /** Ends the call from the caller's side, which gets `reason` as its error. */
  cancel(reason?: LogError): void {
    if (this.#isOver) return;
    this.cancelled = true;
    this.#client.withdraw?.();
    this.#close(reason);
  }

  reset(): void {
    this.cancel(new LogError("BACKPRESSURE", "the node needs the memory of this stalled reader"));
  }

  listen(listener: ServerListener<Request>): void {
    this.#server = listener;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#target.later(this.#deliver);
  }

  write(response: Response, written?: () => void): boolean {
    if (this.#isOver) return true;

    const { method, sharesResponses } = this.#target;
    const copy = sharesResponses
      ? response
      : method.responseDeserialize(method.responseSerialize(response));
    inMicrotask(() => {
      if (this.cancelled) return;
      if (this.#client.offer !== undefined) return this.#client.offer(copy, written);
      this.#client.message(copy);
      written?.();
    });
    return true;
  }

  end(thrown?: unknown): void {
    this.#close(thrown === undefined ? undefined : asReceived(thrown));
  }

  onClose(listener: () => void): void {
    this.#onClose.push(listener);
  }

  #close(error: LogError | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#takesRequests = false;
    this.#unread.length = 0;

    inMicrotask(() => {
      for (const listener of this.#onClose) listener();
      this.#client.end(error);
    });
  }

  readonly #deliver = (): void => {
    while (!this.#isPaused) {
      const request = this.#unread.shift();
      if (request === undefined) break;
      if (request === "end") this.#server?.end();
      else this.#server?.message(this.#target.admit(request));
    }

    if (this.#isPaused || !this.#owesDrain || !this.#takesRequests) return;
    this.#owesDrain = false;
    this.#client.drain?.();
  };
}
