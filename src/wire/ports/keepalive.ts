import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { backgroundScheduler, systemClock } from "../../common/system-ports.ts";
import { handleOf, type TcpHandle } from "../grpc/grpc-internals.ts";
import type { ReceiveWindow } from "./receive-window.ts";

/** When a connection is tested, and when it is given up. */
export interface KeepaliveTimes {
  /** Time between two pings of a quiet connection. */
  readonly everyMs: number;
  /**
   * The connection ends when a ping is unanswered and no byte has moved for this long. A link that
   * was seen to be slow gets `everyMs` more, which a quiet one has before its ping.
   */
  readonly timeoutMs: number;
  /** Whether a connection without calls is tested too. */
  readonly withoutCalls: boolean;
}

const TICK_MS = 250;
/** A late tick counts for no more, so a pause of this process is not held against the peer. */
const LONGEST_TICK_MS = 2 * TICK_MS;
/** More bytes in one tick than pings and their answers take. */
const DATA_BYTES = 512;
/** A ping that takes this long among data has waited behind it. */
const SLOW_PING_MS = 100;
/**
 * How long a slow link may seem to stand still. TCP waits before it repeats lost packets, and the
 * system takes the bytes of a blocked write in large steps.
 */
const STALL_MS = 2000;

/** Remembers when the connections to one node last made calls wait behind moving data. */
export class Congestion {
  #lastMs = Number.NEGATIVE_INFINITY;

  /** Milliseconds since then; infinite if they never did. */
  readonly sinceMs = (): number => systemClock.nowMs() - this.#lastMs;

  note(): void {
    this.#lastMs = systemClock.nowMs();
  }
}

/** Who learns what a connection does. */
export interface ConnectionWatchers {
  readonly congestion?: Congestion;
  /**
   * Called a few times a second while data arrives, or while the peer confirms that it does. On a
   * slow link the calls continue through a short stall.
   */
  readonly onData?: () => void;
  readonly window?: ReceiveWindow | undefined;
}

interface Ping {
  /** Time since the ping was sent, or a byte moved. */
  silentMs: number;
  /** Bytes have moved while it waited. */
  isBehindData: boolean;
  /** It has waited while the link was known to be slow. */
  isOnSlowLink: boolean;
}

/**
 * Ends an HTTP/2 connection whose peer is dead or paused, and keeps one that is only slow. It
 * replaces the keepalive of grpc-js, which gives a ping a fixed time although the ping, or its
 * answer, waits behind all data that was sent before (docs/internals/wire.md).
 *
 * @param tcp the TCP connection, also where TLS lies on top of it
 */
export function keepAlive(
  tcp: Socket,
  findSession: () => Http2Session | undefined,
  times: KeepaliveTimes,
  watchers: ConnectionWatchers,
): void {
  const keepalive = new Keepalive(tcp, times, watchers);
  let session: Http2Session | undefined;
  const tick = (): void => {
    const handle = handleOf(tcp);
    if (tcp.destroyed || handle === undefined) return;
    session ??= findSession();
    if (session === undefined || session.destroyed) keepalive.tickWithoutSession();
    else keepalive.tick(handle, session);
    backgroundScheduler.after(TICK_MS, tick);
  };
  backgroundScheduler.after(TICK_MS, tick);
}

class Keepalive {
  readonly #tcp: Socket;
  readonly #times: KeepaliveTimes;
  readonly #watchers: ConnectionWatchers;
  /** The counters at the last tick. */
  #read = 0;
  #taken = 0;
  #wasBlocked = false;
  /** The ping that has no answer yet. */
  #ping: Ping | undefined;
  #sincePingMs = 0;
  /** Time since one ping waited behind moving data for more than one tick: the link was slow. */
  #sinceSlowMs = Number.POSITIVE_INFINITY;
  /** Time without a byte from the peer, before or after the session. */
  #sessionlessSilentMs = 0;
  #tickMs = systemClock.nowMs();

  constructor(tcp: Socket, times: KeepaliveTimes, watchers: ConnectionWatchers) {
    this.#tcp = tcp;
    this.#times = times;
    this.#watchers = watchers;
  }

  /**
   * The system accepts connections for a paused process, which then never begins a session. After
   * a session, Node keeps the socket until the peer closes it, which a vanished peer never does.
   */
  tickWithoutSession(): void {
    const { bytesRead } = this.#tcp;
    this.#sessionlessSilentMs = bytesRead > this.#read ? 0 : this.#sessionlessSilentMs + TICK_MS;
    this.#read = bytesRead;
    const { everyMs, timeoutMs } = this.#times;
    if (this.#sessionlessSilentMs >= everyMs + timeoutMs) this.#tcp.destroy();
  }

  tick(handle: TcpHandle, session: Http2Session): void {
    const { bytesWritten, writeQueueSize } = handle;
    const read = this.#tcp.bytesRead - this.#read;
    const taken = bytesWritten - writeQueueSize - this.#taken;
    // The system takes bytes for a dead peer too, until its buffer is full. Only then does it show
    // that the peer receives. That sign is needed: Node reads nothing while a write is blocked.
    const moved = read > 0 || (this.#wasBlocked && taken > 0);
    this.#read += read;
    this.#taken += taken;
    this.#wasBlocked = writeQueueSize > 0;
    const nowMs = systemClock.nowMs();
    const passedMs = Math.min(Math.max(nowMs - this.#tickMs, TICK_MS), LONGEST_TICK_MS);
    this.#tickMs = nowMs;
    this.#sincePingMs += passedMs;
    this.#sinceSlowMs = moved && this.#ping?.isBehindData ? 0 : this.#sinceSlowMs + passedMs;
    if (this.#isSlow || read >= DATA_BYTES || (moved && this.#ping !== undefined))
      this.#watchers.onData?.();
    if (read >= DATA_BYTES) this.#watchers.window?.fit((read * 1000) / passedMs, this.#isSlow);
    if (this.#ping !== undefined) {
      if (read >= DATA_BYTES) confirmReceipt(session);
      return this.#wait(this.#ping, moved, passedMs);
    }
    const hasData = read + taken >= DATA_BYTES || this.#wasBlocked;
    const isUsed = this.#times.withoutCalls || taken > 0 || handle.hasRef();
    const isDue = isUsed && this.#sincePingMs >= this.#times.everyMs;
    if (hasData || isDue) this.#sendPing(session, hasData);
  }

  get #isSlow(): boolean {
    return this.#sinceSlowMs <= STALL_MS;
  }

  #wait(ping: Ping, moved: boolean, passedMs: number): void {
    ping.silentMs = moved ? 0 : ping.silentMs + passedMs;
    ping.isBehindData ||= moved;
    if (ping.isBehindData) this.#watchers.congestion?.note();
    ping.isOnSlowLink ||= this.#isSlow;
    const { everyMs, timeoutMs } = this.#times;
    if (ping.silentMs >= timeoutMs + (ping.isOnSlowLink ? everyMs : 0)) this.#tcp.destroy();
  }

  #sendPing(session: Http2Session, amongData: boolean): void {
    this.#ping = { silentMs: 0, isBehindData: false, isOnSlowLink: false };
    this.#sincePingMs = 0;
    // A session that is closing sends no ping, and still ends when its peer is silent.
    session.ping((error, tookMs) => {
      if (error !== null) return;
      this.#ping = undefined;
      if (amongData && tookMs >= SLOW_PING_MS) this.#watchers.congestion?.note();
    });
  }
}

/**
 * Tells a sender that its bytes arrive, which its own system's buffer hides from it. One more byte
 * of window is a frame that needs no answer; Node allows only ten pings without one.
 */
function confirmReceipt(session: Http2Session): void {
  const { effectiveLocalWindowSize } = session.state;
  if (effectiveLocalWindowSize !== undefined)
    session.setLocalWindowSize(effectiveLocalWindowSize + 1);
}
