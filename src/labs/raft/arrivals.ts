import type { MessageRecord } from "../../common/scene/scene.ts";
import { secondsOf } from "../report.ts";
import { MAX_DELAY_MS, type Packet } from "./network.ts";
import type { NodeState } from "./node-state.ts";
import type { Message } from "./starter.ts";

export type Marks = Pick<MessageRecord, "late" | "repeated">;

/** Remembers which messages have arrived, to tell which are late or repeated. */
export class Arrivals {
  readonly #firstMs = new Map<Packet, number>();
  /** The number of the newest message that has arrived on each link. */
  readonly #newest = new Map<string, number>();

  /**
   * Notes that a message reaches a node that is in `state`, and returns what is odd about it.
   * @param request the message that it answers, if it is a result
   */
  add(packet: Packet, request: Packet | undefined, state: NodeState, nowMs: number): Marks {
    const { term, snapshotIndex } = state;
    const { from, to, json, number, sentMs } = packet;
    const firstMs = this.#firstMs.get(packet);
    const newest = this.#newest.get(`${from}>${to}`) ?? 0;
    this.#firstMs.set(packet, firstMs ?? nowMs);
    this.#newest.set(`${from}>${to}`, Math.max(newest, number));

    const sent = `it was sent at ${secondsOf(sentMs)}`;
    const marks = firstMs === undefined ? {} : { repeated: `it came at ${secondsOf(firstMs)} too` };
    if ((JSON.parse(json) as Message).term < term) {
      return { ...marks, late: `${sent}, and ${to} is in term ${term} by now` };
    }
    if (number < newest) {
      return { ...marks, late: `${sent}, and a newer message from ${from} has overtaken it` };
    }

    const asked = request && (JSON.parse(request.json) as Message);
    const upTo = asked?.type === "InstallSnapshot" ? asked.snapshot?.lastIncludedIndex : Infinity;
    if (upTo < snapshotIndex) {
      const newer = `${to} has one up to entry ${snapshotIndex} by now`;
      return { ...marks, late: `it answers the snapshot up to entry ${upTo}, and ${newer}` };
    }

    if (nowMs - sentMs > MAX_DELAY_MS) return { ...marks, late: sent };
    if (request === undefined || nowMs - request.sentMs <= 2 * MAX_DELAY_MS) return marks;
    return { ...marks, late: `it answers a request that was sent at ${secondsOf(request.sentMs)}` };
  }
}
