// A cancelled call resets its HTTP/2 stream. Against floods, Node's server allows each connection
// 1000 resets and 33 more every second, and then fails all its calls with "error code 2". Node 20
// has no option for that. So both ends count the resets, and leave a connection in time.
import { constants, type Http2Session, type ServerHttp2Stream } from "node:http2";
import { type Client, InterceptingCall, type Interceptor, status } from "@grpc/grpc-js";
import type { Scheduler } from "../../common/ports.ts";
import { systemClock } from "../../common/system-ports.ts";
import { closeClient } from "./grpc-internals.ts";

/** The server forgives 33, but only at each full second. */
const FORGIVEN_PER_SECOND = 30;
/** A client begins no call on a connection that has this many resets and open calls. */
const CLIENT_RESETS = 800;
/** Open calls count only up to here, so that they alone never cause another connection. */
const COUNTED_OPEN_CALLS = 700;
/** After this many resets, a node asks the caller to leave when its next call begins. */
const NODE_RESETS = 900;
/** After this many, the node does not wait for a call. */
const NODE_LAST_RESETS = 950;
/** How long the open calls may take after that. */
const DRAIN_MS = 3000;

/** Counts the resets that the server still holds against a connection. */
class RecentResets {
  #count = 0;
  #countedMs = 0;

  get count(): number {
    const seconds = (systemClock.nowMs() - this.#countedMs) / 1000;
    return Math.max(0, this.#count - seconds * FORGIVEN_PER_SECOND);
  }

  add(): void {
    this.#count = this.count + 1;
    this.#countedMs = systemClock.nowMs();
  }
}

/** Makes a client whose calls pass `counting`. */
type Connect = (counting: Interceptor) => Client;

/**
 * A caller's connection to one node. After many cancelled calls, new calls get another connection,
 * and the open ones stay where they are.
 */
export class RenewingConnection {
  readonly #connect: Connect;
  readonly #clients = new Set<CountingClient>();
  #isClosed = false;

  constructor(connect: Connect) {
    this.#connect = connect;
    this.#clients.add(new CountingClient(connect));
  }

  /** Returns the client for the next call. */
  client(): Client {
    // Older connections recover and are used again, so long calls cannot keep ever more of them.
    for (const one of this.#clients) {
      if (one.hasRoom || this.#isClosed) return one.client;
      if (one.openCalls > 0) continue;
      closeClient(one.client);
      this.#clients.delete(one);
    }
    const added = new CountingClient(this.#connect);
    this.#clients.add(added);
    return added.client;
  }

  close(): void {
    this.#isClosed = true;
    for (const { client } of this.#clients) closeClient(client);
  }
}

class CountingClient {
  readonly client: Client;
  openCalls = 0;
  readonly #resets = new RecentResets();

  constructor(connect: Connect) {
    this.client = connect(this.#counting);
  }

  /** Open calls count too, because each of them may still be cancelled. */
  get hasRoom(): boolean {
    return this.#resets.count + Math.min(this.openCalls, COUNTED_OPEN_CALLS) < CLIENT_RESETS;
  }

  readonly #counting: Interceptor = (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, _listener, next) => {
        this.openCalls++;
        next(metadata, {
          onReceiveStatus: (ended, pass) => {
            this.openCalls--;
            if (ended.code === status.CANCELLED) this.#resets.add();
            pass(ended);
          },
        });
      },
    });
}

/**
 * Sends a graceful GOAWAY to a caller that is near the limit, so that its open calls can finish. A
 * flood gains nothing, because the connection takes no further call.
 */
export function drainBeforeResetLimit(session: Http2Session, scheduler: Scheduler): void {
  const resets = new RecentResets();
  let isDraining = false;
  const drainAt = (limit: number): void => {
    if (isDraining || session.destroyed || resets.count < limit) return;
    isDraining = true;
    session.goaway(constants.NGHTTP2_NO_ERROR);
    // A caller on Node.js answers by closing the session, which then allows no keepalive.
    const cancel = scheduler.after(DRAIN_MS, () => {
      if (session.closed) session.destroy();
    });
    session.once("close", cancel);
  };
  session.on("stream", (stream: ServerHttp2Stream) => {
    // This moment is best, because a caller that makes one call at a time has none on the way.
    drainAt(NODE_RESETS);
    stream.once("close", () => {
      if (stream.rstCode !== constants.NGHTTP2_CANCEL) return;
      resets.add();
      drainAt(NODE_LAST_RESETS);
    });
  });
}
