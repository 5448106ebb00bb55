import type { NodeId } from "../common/brand.ts";
import { Allowance } from "../common/budget.ts";
import type { Clock } from "../common/ports.ts";

/** Each log may use this part of a window that others have filled: 64 KiB by default. */
const FLOOR_SHARE = 1 / 256;
/** While a window is full, all its senders are asked at most so often. */
const COUNT_EVERY_MS = 10;

/** The leader of one log. */
export interface Sender {
  /** Bytes of frames that it reads for `peer`, or has sent without an acknowledgement. */
  inflightBytes(peer: NodeId): number;
}

interface Window {
  /** Never less than what each sender has in flight: acknowledgements are not reported. */
  readonly sent: Allowance<Sender>;
  countedMs: number;
}

/**
 * One window of bytes in flight to each follower, for all logs that this node leads. Otherwise a
 * follower that catches up in a hundred logs would cost the memory of a hundred windows.
 */
export class InflightWindows {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #windowBytes: number;
  readonly #windows = new Map<NodeId, Window>();

  constructor(clock: Pick<Clock, "nowMs">, windowBytes: number) {
    this.#clock = clock;
    this.#windowBytes = windowBytes;
  }

  /** How many of the `wanted` bytes may be sent now. Some always may, if none are in flight. */
  room(sender: Sender, peer: NodeId, wanted: number): number {
    const window = this.#windowOf(peer);
    const { sent } = window;
    if (sent.room(sender) >= wanted) return wanted;
    const nowMs = this.#clock.nowMs();
    const isDue = nowMs - window.countedMs >= COUNT_EVERY_MS;
    if (isDue) window.countedMs = nowMs;
    for (const one of isDue ? sent.parties() : [sender]) sent.set(one, one.inflightBytes(peer));
    return Math.min(wanted, sent.room(sender));
  }

  sent(sender: Sender, peer: NodeId, bytes: number): void {
    this.#windowOf(peer).sent.add(sender, bytes);
  }

  leave(sender: Sender): void {
    for (const { sent } of this.#windows.values()) sent.set(sender, 0);
  }

  #windowOf(peer: NodeId): Window {
    const known = this.#windows.get(peer);
    if (known !== undefined) return known;
    const sent = new Allowance<Sender>(
      this.#windowBytes,
      Math.ceil(this.#windowBytes * FLOOR_SHARE),
    );
    const window = { sent, countedMs: Number.NEGATIVE_INFINITY };
    this.#windows.set(peer, window);
    return window;
  }
}
