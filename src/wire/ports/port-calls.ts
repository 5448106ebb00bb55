import { constants, type ServerHttp2Stream } from "node:http2";
import { MAX_HEADER_BYTES, MAX_MESSAGE_BYTES } from "../../common/limits.ts";
import { isBytes } from "../../common/realms.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { gateRequests, onArrival, tapMessages, tapRequest } from "../grpc/grpc-internals.ts";
import { type Arrival, type Arrivals, LARGE_APPEND_BYTES } from "./arrivals.ts";
import type { CallQueue, QueuedCall } from "./call-queue.ts";

export interface CallLimits {
  /** The maximum number of calls that are open at the same time. */
  readonly calls: number;
  /** The limit for the request bytes, of all calls together, that no handler has taken yet. */
  readonly requestBytes: number;
}

/** Counts the calls that this node ended, by reason. */
export interface RefusedCalls {
  /**
   * Counts the calls that were refused after waiting too long, because more calls came than the
   * node could serve.
   */
  busy: number;
  /** Too many calls were open. */
  calls: number;
  /** The call's headers were too large. */
  headers: number;
  /** The caller had no right to make the call. */
  rights: number;
  /** There were too many request bytes, and this call had received nothing for the longest time. */
  memory: number;
}

/** The memory overhead of each piece of a message. A client may send a message byte by byte. */
const PIECE_OVERHEAD_BYTES = 512;
/**
 * A piece is a slice of a read of up to 64 KiB. A piece below this size is copied, so that the rest
 * of the read can be freed.
 */
const MIN_SLICE_BYTES = 4096;
/** The memory counted for each element of a list in a decoded message. */
const ELEMENT_BYTES = 256;
/** A message's size is known only after its decompression, so few are decompressed at a time. */
const DECOMPRESSIONS = 2;

/**
 * Limits the calls of one port and the request bytes that they keep in memory. grpc-js keeps a
 * message until it is whole, and its flow control looks at each stream alone, so a few clients that
 * never finish could fill the memory. Here all calls share one limit. When it is passed, the calls
 * that have received nothing for the longest time end. A message also counts with the bytes and
 * objects that it grows into.
 */
export class PortCalls {
  readonly refused: RefusedCalls = { busy: 0, calls: 0, headers: 0, rights: 0, memory: 0 };
  readonly #limits: CallLimits;
  /** The calls that have received bytes, the one that received least recently first. */
  readonly #calls = new Set<Call>();
  /** The last call in `#calls`. Most messages come on the same stream as the previous one. */
  #latest: Call | undefined;
  readonly #decompressions = new Semaphore(DECOMPRESSIONS);
  #open = 0;
  #requestBytes = 0;

  constructor(limits: CallLimits) {
    this.#limits = limits;
  }

  get open(): number {
    return this.#open;
  }

  get requestBytes(): number {
    return this.#requestBytes;
  }

  /** Returns whether the call may be served. A refused call is ended here. */
  admit(stream: ServerHttp2Stream, rawHeaders: readonly string[]): boolean {
    // Errors can be ignored, because each is followed by a `close` event.
    stream.on("error", () => undefined);
    if (stream.destroyed || stream.closed) return false;
    const headerBytes = rawHeaders.reduce((sum, { length }) => sum + length, 0);
    const tooMany = this.#open >= this.#limits.calls;
    if (tooMany || headerBytes > MAX_HEADER_BYTES) {
      this.refused[tooMany ? "calls" : "headers"]++;
      stream.close(constants.NGHTTP2_REFUSED_STREAM);
      return false;
    }
    this.#open++;
    stream.once("close", () => this.#open--);
    return true;
  }

  /** Queues a call until it may begin. The call is dropped if its caller gives up meanwhile. */
  wait(
    queue: CallQueue,
    stream: ServerHttp2Stream,
    { kind, begin, refuse }: Required<QueuedCall>,
  ): void {
    const call = new Call(stream);
    const stopCounting = onArrival(stream, (piece) => this.#hold(call, call.held + costOf(piece)));

    const leave = (): boolean => {
      stopCounting();
      this.#forget(call);
      queue.withdraw(queued);
      stream.off("close", leave);
      return !stream.destroyed && !stream.closed;
    };

    const queued: QueuedCall = {
      kind,
      begin: () => leave() && begin(),
      refuse: () => {
        if (!leave()) return;
        this.refused.busy++;
        refuse();
      },
    };

    stream.on("close", leave);
    queue.add(queued);
  }

  /**
   * Counts the bytes that the call's handler has not taken. grpc-js must have attached the handler
   * already. If `streaming` is true, the client sends many messages, and each counts as taken when
   * the stream is read further. A single request counts as taken when the client has ended it.
   * @param arrivals if given, each large message waits for its turn there before it is read
   */
  watch(stream: ServerHttp2Stream, streaming: boolean, arrivals?: Arrivals): void {
    const call = new Call(stream);
    const isRead = tapRequest(stream, {
      arrived: (piece) => this.#hold(call, call.held + costOf(piece)),
      decoding: (piece) => call.take(piece),
    });
    if (!isRead) return;

    tapMessages(stream, {
      inflating: (bytes, inflate) => this.#inflate(call, bytes, inflate, streaming),
      decoded: streaming
        ? (message) => this.#grow(call, ELEMENT_BYTES * elementsOf(message))
        : undefined,
    });

    const taken = (): void => {
      call.grown = 0;
      this.#hold(call, Math.min(call.held, call.untaken));
    };
    if (arrivals !== undefined) takeTurns(call, arrivals, streaming ? taken : undefined);
    else if (streaming) stream.on("resume", taken);

    stream.once("end", () => this.#hold(call, call.grown)).once("close", () => this.#forget(call));
    if (stream.readableLength > 0) this.#hold(call, stream.readableLength);
  }

  async #inflate(
    call: Call,
    bytes: number,
    inflate: () => Promise<Buffer>,
    streaming: boolean,
  ): Promise<Buffer> {
    // The message waits for its turn, so it still counts when the client ends the call.
    call.grown += bytes;
    return await this.#decompressions.run(async () => {
      if (call.isOver) throw new Error("the call has ended");
      const plain = await inflate();
      this.#grow(call, plain.length);

      if (!streaming && call.stream.readableEnded) this.#hold(call, 0);
      else if (!streaming) call.grown = 0;
      return plain;
    });
  }

  #grow(call: Call, bytes: number): void {
    if (bytes === 0 || call.isOver) return;
    call.grown += bytes;
    this.#hold(call, call.held + bytes);
  }

  #hold(call: Call, bytes: number): void {
    this.#requestBytes += bytes - call.held;
    call.held = bytes;
    if (bytes === 0) return;
    if (this.#latest !== call) {
      this.#calls.delete(call);
      this.#calls.add(call);
      this.#latest = call;
    }
    for (const idlest of this.#calls) {
      if (this.#requestBytes <= this.#limits.requestBytes) return;
      if (idlest.held === 0) continue;
      this.refused.memory++;
      this.#hold(idlest, 0);
      idlest.stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    }
  }

  #forget(call: Call): void {
    this.#hold(call, 0);
    this.#calls.delete(call);
    if (this.#latest === call) this.#latest = undefined;
  }
}

/**
 * Reads each large message of a call only in its turn. The turn ends with the call, or when the
 * handler of a stream has taken the message.
 * @param taken is called at that moment; it is undefined for a call with one request
 */
function takeTurns(call: Call, arrivals: Arrivals, taken: (() => void) | undefined): void {
  const { stream } = call;
  let arrival: Arrival | undefined;

  const endTurn = (): void => {
    const ended = arrival;
    arrival = undefined;
    ended?.end();
  };
  const mayFlow = (): boolean => {
    if (call.arrivingBytes < LARGE_APPEND_BYTES || call.isOver) return true;
    arrival ??= arrivals.announce(call.arrivingBytes, review);
    return arrival.isAdmitted;
  };
  const wanted = (): void => {
    if (taken === undefined) return;
    taken();
    endTurn();
  };
  const review = gateRequests(stream, wanted, mayFlow);

  stream.once("close", endTurn).on("data", ({ length }: Buffer) => {
    if (arrival !== undefined) arrival.received(length);
    else if (call.arrivingBytes >= LARGE_APPEND_BYTES) review();
  });
}

/** Estimates a piece's memory. A slice keeps the whole read alive, shared by up to four slices. */
function costOf({ length, buffer }: Buffer): number {
  const shared = length < MIN_SLICE_BYTES ? 0 : buffer.byteLength / 4;
  return Math.max(length, shared) + PIECE_OVERHEAD_BYTES;
}

/** Counts the elements of a message's lists. No element of a request has a list of its own. */
function elementsOf(message: unknown): number {
  if (typeof message !== "object" || message === null || isBytes(message)) return 0;
  if (Array.isArray(message)) return message.length;
  let count = 0;
  for (const name in message) count += elementsOf(message[name as keyof typeof message]);
  return count;
}

/** Tracks the messages of one call. Each is a flag, four bytes of length, and the content. */
class Call {
  readonly stream: ServerHttp2Stream;
  held = 0;
  /** The part of `held` that stays until the handler has taken all decoded messages. */
  grown = 0;
  #headerBytes = 0;
  #length = 0;
  #announced = 0;
  /** Bytes that the current message still lacks. */
  #missing = 0;
  #received = 0;

  constructor(stream: ServerHttp2Stream) {
    this.stream = stream;
  }

  get isOver(): boolean {
    return this.stream.closed || this.stream.destroyed;
  }

  /** The announced size of the unfinished message, or 0 if there is none. */
  get arrivingBytes(): number {
    return this.#missing > 0 ? Math.min(this.#announced, MAX_MESSAGE_BYTES) : 0;
  }

  /** Bytes of the unfinished message, and those that wait to be read. */
  get untaken(): number {
    return this.#received + this.stream.readableLength;
  }

  /** Accounts for the next piece, and returns it or a copy of it for the decoder to keep. */
  take(piece: Buffer): Buffer {
    let at = 0;
    while (at < piece.length) {
      if (this.#missing > 0) {
        const bytes = Math.min(this.#missing, piece.length - at);
        at += bytes;
        this.#missing -= bytes;
        this.#received += bytes + PIECE_OVERHEAD_BYTES;
      } else {
        const byte = piece[at++] ?? 0;
        if (this.#headerBytes > 0) this.#length = this.#length * 256 + byte;
        this.#headerBytes++;
        this.#received = PIECE_OVERHEAD_BYTES;
        if (this.#headerBytes === 5) {
          this.#announced = this.#length;
          this.#missing = this.#length;
          this.#headerBytes = 0;
          this.#length = 0;
        }
      }
      if (this.#missing === 0 && this.#headerBytes === 0) this.#received = 0;
    }

    const whole = this.#received === 0;
    if (whole || piece.length >= MIN_SLICE_BYTES) return piece;
    const copy = Buffer.allocUnsafeSlow(piece.length);
    piece.copy(copy);
    return copy;
  }
}
