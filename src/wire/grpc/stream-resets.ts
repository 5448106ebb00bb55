// A cancelled call resets its HTTP/2 stream. To stop floods, Node's server allows each connection
// 1000 resets, plus 33 per second. Beyond that it fails all calls of the connection with "error
// code 2", and Node 20 has no option to change this. So client and server both count the resets,
// and move to a new connection before the limit.
import { constants, type Http2Session, type ServerHttp2Stream } from "node:http2";
import { type Client, InterceptingCall, type Interceptor, status } from "@grpc/grpc-js";
import type { Scheduler } from "../../common/ports.ts";
import { systemClock } from "../../common/system-ports.ts";
import { closeClient } from "./grpc-internals.ts";

/**
 * Balsa's count of a connection's stream resets falls by this much per second. Node.js lowers its
 * own count by 33, but only at each full second. Balsa uses a lower rate, so that its count does
 * not fall below that of Node.js.
 */
const FORGIVEN_PER_SECOND = 30;
/**
 * A client begins no new call on a connection once its recent stream resets plus its open calls
 * reach this number. The client thus stays below the 1000 resets that the HTTP/2 server of Node.js
 * allows.
 */
const CLIENT_RESETS = 800;
/**
 * Open calls count towards `CLIENT_RESETS` only up to this number, so that open calls alone never
 * cause a new connection.
 */
const COUNTED_OPEN_CALLS = 700;
/** After this many resets, the server sends GOAWAY when the connection's next call begins. */
const GOAWAY_AT_NEXT_CALL_RESETS = 900;
/** After this many resets, the server sends GOAWAY at once. */
const GOAWAY_AT_ONCE_RESETS = 950;
/** How long open calls may continue after GOAWAY, if the client has closed its session. */
const DRAIN_MS = 3000;

/**
 * Node's HTTP/2 server limits the stream resets of a connection, and forgives them over time. This
 * class estimates how many resets still count against that limit.
 */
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

/** Creates a gRPC client whose calls go through the interceptor `counting`. */
type Connect = (counting: Interceptor) => Client;

/**
 * A client's connection to one node. After many cancelled calls, new calls use another connection,
 * while open calls continue on the old one.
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
    // Use the oldest connection that has few enough recent resets. An old connection stays open
    // while it has a long-running call, so connections would pile up if old ones were never reused.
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

  /**
   * Whether another call may begin. Open calls count like resets, because each may still be
   * cancelled.
   */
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
 * Sends a graceful GOAWAY to a client that is near Node's limit of stream resets, so that its open
 * calls can finish. This does not weaken Node's protection against floods of resets, because the
 * connection accepts no further call.
 */
export function drainBeforeResetLimit(session: Http2Session, scheduler: Scheduler): void {
  const resets = new RecentResets();
  let isDraining = false;
  const drainAt = (limit: number): void => {
    if (isDraining || session.destroyed || resets.count < limit) return;

    isDraining = true;
    session.goaway(constants.NGHTTP2_NO_ERROR);

    // A Node.js client reacts to GOAWAY by closing the session, but its open calls continue. A
    // closed session cannot send pings to detect a dead peer. It is therefore destroyed after
    // `DRAIN_MS`, so that it cannot linger for ever.
    const cancel = scheduler.after(DRAIN_MS, () => {
      if (session.closed) session.destroy();
    });
    session.once("close", cancel);
  };

  session.on("stream", (stream: ServerHttp2Stream) => {
    // Prefer to send GOAWAY just after a call has arrived. A call that is still in transit when
    // GOAWAY is sent gets refused. A client that makes one call at a time has none in transit now,
    // because it is waiting for the answer to this one.
    drainAt(GOAWAY_AT_NEXT_CALL_RESETS);

    stream.once("close", () => {
      if (stream.rstCode !== constants.NGHTTP2_CANCEL) return;
      resets.add();
      drainAt(GOAWAY_AT_ONCE_RESETS);
    });
  });
}
