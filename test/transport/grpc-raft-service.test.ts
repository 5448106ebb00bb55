import { EventEmitter } from "node:events";
import { status } from "@grpc/grpc-js";
import { describe, expect, it, vi } from "vitest";
import { invalid } from "../../src/common/errors.ts";
import { writeIdentity } from "../../src/transport/call-codec.ts";
import { RaftService } from "../../src/transport/grpc-raft-service.ts";
import { LOG_ID_KEY } from "../../src/wire/log-routing.ts";
import { ManualScheduler } from "./manual-scheduler.ts";
import { appendEntries, appendResult, identityOf, requestVote } from "./peers.ts";
import { RecordingHandler } from "./recording-handler.ts";

/** A call from `n1`, whose other end is the test. */
class FakeCall extends EventEmitter {
  readonly metadata = writeIdentity(identityOf("n1"));
  readonly getPeer = () => "127.0.0.1:1";
  readonly sendMetadata = () => undefined;
  readonly end = vi.fn<() => void>();
  /** The callbacks of the writes that the caller has not read. */
  readonly unread: (() => void)[] = [];
  /** The status codes with which the service has ended the call. */
  readonly codes: (number | undefined)[] = [];

  write(_response: unknown, read: () => void): void {
    this.unread.push(read);
  }
}

const HEARTBEAT = { ...appendEntries("n1", 0), frames: Buffer.alloc(0), traced: [] };

function serve() {
  const handler = new RecordingHandler(identityOf("n2"), new Map([["n1", "127.0.0.1:1"]]));
  const scheduler = new ManualScheduler();
  const listener = { ended: () => undefined };
  const logs = { dataMoves: vi.fn<() => void>(), accept: () => listener };
  const connections = { keepForMember: vi.fn<() => void>() };
  const service = new RaftService({ handler, scheduler, logs, connections } as never);

  function call(method: string, request?: object, logId?: string): FakeCall {
    const made = Object.assign(new FakeCall(), { request });
    if (logId !== undefined) made.metadata.set(LOG_ID_KEY, logId);
    const ended = (error: { code: number } | null) => void made.codes.push(error?.code);
    made.on("error", ended);
    service.implementation[method]?.(made as never, ended as never);
    return made;
  }

  return { handler, scheduler, logs, connections, service, call };
}

describe("a leader's stream at its follower", () => {
  it("ends only when more than 1024 results are unread at once", () => {
    const { service, scheduler, call } = serve();
    const stream = call("AppendEntries");
    const send = (count: number): void => {
      for (let i = 0; i < count; i++) service.sendAppendEntriesResult("n1", appendResult(i));
      scheduler.advance(0);
    };

    send(1024);
    stream.unread.shift()?.();
    send(1);
    expect(stream.codes).toEqual([]);
    send(2);
    expect(stream.codes).toEqual([status.RESOURCE_EXHAUSTED]);
    expect(stream.unread).toHaveLength(1024);
  });

  it.each(["end", "cancelled", "error"])("carries nothing after the event %s", (event) => {
    const { service, handler, call } = serve();
    const stream = call("AppendEntries");
    stream.emit(event);
    expect(handler.streams).toEqual(["+n1", "-n1"]);
    expect(stream.end).toHaveBeenCalledTimes(event === "end" ? 1 : 0);

    stream.emit("cancelled");
    stream.emit("data", HEARTBEAT);
    service.sendAppendEntriesResult("n1", appendResult(1));
    service.dataArrives("n1");
    expect([handler.messages, handler.busy, stream.unread]).toEqual([[], [], []]);
    expect(handler.streams).toEqual(["+n1", "-n1"]);
  });

  it("keeps its connection, and is reported as busy while data arrives", () => {
    const { service, handler, logs, connections, call } = serve();
    call("AppendEntries");
    service.dataArrives("n1");
    expect(handler.busy).toEqual(["n1"]);
    expect(logs.dataMoves).toHaveBeenCalledWith("n1", "from");
    expect(connections.keepForMember).toHaveBeenCalledWith("127.0.0.1:1", "n1");
  });
});

describe("the service for other nodes", () => {
  it.each(["AppendEntries", "Logs"])("ends %s after a message that it cannot decode", (method) => {
    const stream = serve().call(method);
    stream.emit("data", invalid("it is cut off"));
    expect(stream.codes).toEqual([status.INVALID_ARGUMENT]);
  });

  it.each(["RequestVote", "ReadIndex", "TimeoutNow"])("passes on a refusal of %s", async (name) => {
    const { handler, call } = serve();
    handler.fault = "the term is too high";
    const { codes } = call(name, { ...requestVote("n1", 3), requestId: 1 });
    await new Promise(setImmediate);
    expect(codes).toEqual([status.INVALID_ARGUMENT]);
  });

  it("ends a snapshot's transfer when its own log closes or gets a newer one", () => {
    const { service, call } = serve();
    const [orders, bills] = ["1-0000000000000001", "2-0000000000000002"];
    const streams = [orders, bills, orders].map((log) => call("InstallLogSnapshot", {}, log));
    const ended = () => streams.map(({ codes }) => codes.length > 0);
    expect(ended()).toEqual([true, false, false]);

    service.endSnapshots(bills);
    expect(ended()).toEqual([true, true, false]);
  });

  it("refuses a snapshot that ends early, and forgets one that is cancelled", () => {
    const { service, call } = serve();
    const short = call("InstallSnapshot");
    short.emit("end");
    expect(short.codes).toHaveLength(1);

    const cancelled = call("InstallSnapshot");
    cancelled.emit("cancelled");
    cancelled.emit("end");
    service.close();
    expect(cancelled.codes).toEqual([]);
  });

  it("ends all streams and timers when it closes, and refuses later calls", () => {
    const { service, handler, scheduler, call } = serve();
    const streams = [call("AppendEntries"), call("InstallSnapshot")];
    call("RequestVote", requestVote("n1", 3));
    call("ReadIndex", { term: 3, requestId: 1 });
    service.close();

    streams.push(call("AppendEntries"), call("InstallSnapshot"), call("Logs"));
    for (const { codes } of streams) expect(codes).toEqual([status.UNAVAILABLE]);
    expect(scheduler.timers).toBe(0);
    expect(handler.streams).toEqual(["+n1"]);
  });
});
