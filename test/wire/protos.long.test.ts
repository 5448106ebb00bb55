import type { MethodDefinition } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { MAX_MESSAGE_ELEMENTS, MAX_RECEIVED_NUMBER } from "../../src/common/limits.ts";
import { accept } from "../../src/wire/call-network.ts";
import { writeVarint } from "../../src/wire/codecs/protobuf.ts";
import { loadProto, publicPackages } from "../../src/service/proto-files.ts";
import {
  ADMIN_PROTO,
  adminService,
  LOG_PROTO,
  logService,
  RAFT_PROTO,
  raftService,
} from "../../src/wire/protos.ts";
import { checkNumbers } from "../../src/wire/method.ts";
import { encodeRecordBatch } from "../../src/wire/records/record-batch.ts";
import { schemaOf } from "../../src/wire/schemas.ts";
import { samplesOf } from "./samples.ts";

describe("the public schema", () => {
  it("is served by reflection with unchanged names and without maps", () => {
    const { fileDescriptorProtos } = publicPackages()["balsa.log.v1.LogRecord"] as {
      fileDescriptorProtos: Buffer[];
    };
    const text = Buffer.concat(fileDescriptorProtos).toString("latin1");
    expect(text).toContain("producer_sequence");
    expect(text).not.toContain("producerSequence");
    for (const file of [LOG_PROTO, ADMIN_PROTO, RAFT_PROTO]) {
      expect(JSON.stringify(schemaOf(file))).not.toContain("keyType");
    }
  });

  it("is encoded to the same bytes by other clients", () => {
    const service = loadProto(LOG_PROTO)["balsa.log.v1.Log"];
    const stock = (service as Record<string, MethodDefinition<object, object>>)["AppendStream"];
    const records = [{ key: undefined, value: Buffer.from("a"), headers: [] }];
    const bytes = stock?.requestSerialize({
      appends: [{ batch: { records }, recordCount: 1, sequence: 5 }],
    });
    const received = accept(logService().AppendStream.requestDeserialize(bytes as Buffer));
    expect(received).toEqual({
      open: null,
      appends: [{ batch: encodeRecordBatch(records), recordCount: 1, sequence: 5 }],
    });
    expect(logService().AppendStream.requestSerialize(received)).toEqual(bytes);
  });
});

describe("messages", () => {
  it.each([
    [LOG_PROTO, logService],
    [ADMIN_PROTO, adminService],
    [RAFT_PROTO, raftService],
  ])("are encoded and decoded without loss: %s", (file, service) => {
    const calls = Object.entries(service()) as [string, MethodDefinition<object, object>][];
    expect(calls.length).toBeGreaterThan(5);
    for (const [name, call] of calls) {
      const { request, response } = samplesOf(file, name);
      expect(call.requestDeserialize(call.requestSerialize(request))).toEqual(request);
      expect(call.responseDeserialize(call.responseSerialize(response))).toEqual(response);
    }
  });

  it("have null for absent messages, and nothing for absent optional fields", () => {
    const nothing = Buffer.alloc(0);
    const { AppendStream, Offsets } = logService();
    expect(AppendStream.responseDeserialize(nothing)).toEqual({
      opened: null,
      acks: null,
      failures: [],
    });
    expect(adminService().GetSettings.responseDeserialize(nothing)).toEqual({ settings: null });
    expect(adminService().ChangeSettings.requestDeserialize(nothing)).toEqual({
      changes: null,
      unlimited: [],
    });
    expect(Offsets.requestDeserialize(nothing)).toEqual({
      consistency: "CONSISTENCY_LINEARIZABLE",
    });
    expect(raftService().ReadIndex.responseDeserialize(nothing)).toEqual({
      term: 0,
      requestId: 0,
    });
  });
});

describe("received numbers", () => {
  const term = (varint: string): Buffer => Buffer.from(`08${varint}`, "hex");
  const largest = "8080808080808008";
  const tooLarge = "8180808080808008";

  it("are accepted up to 2^52", () => {
    const { requestDeserialize } = raftService().ReadIndex;
    expect(accept(requestDeserialize(term(largest))).term).toBe(MAX_RECEIVED_NUMBER);
  });

  it.each([tooLarge, "ffffffffffffffffff01"])("are refused above 2^52: %s", (varint) => {
    const { requestDeserialize, responseDeserialize } = raftService().ReadIndex;
    const received = requestDeserialize(term(varint));
    expect(received).toBeInstanceOf(LogError);
    expect(() => accept(received)).toThrow(`term is beyond ${MAX_RECEIVED_NUMBER}`);
    expect(() => responseDeserialize(term(varint))).toThrow(
      `term is beyond ${MAX_RECEIVED_NUMBER}`,
    );
  });

  it("are checked in nested messages and lists", () => {
    expect(() => checkNumbers({ a: { b: [{ deep: 2 ** 53 }] } })).toThrow("deep");
    expect(() => checkNumbers({ list: [1, 2, Number.NaN] })).toThrow("list");
    expect(() => checkNumbers({ below: -1 })).toThrow("below");
    checkNumbers({ bytes: Buffer.from([1]), text: "1e99", none: null, list: [1, { a: 0 }] });
  });
});

describe("invalid bytes", () => {
  it.each(["0affffffff0f", "ff", "0b", "08"])(
    "are decoded to an error, without an exception: %s",
    (hex) => {
      const calls = { ...logService(), ...raftService(), ...adminService() };
      for (const call of Object.values(calls)) {
        const received: unknown = call.requestDeserialize(Buffer.from(hex, "hex"));
        if (received instanceof LogError) expect(received.code).toBe("INVALID_ARGUMENT");
      }
      const received = logService().Append.requestDeserialize(Buffer.from("0affffffff0f", "hex"));
      expect(() => accept(received)).toThrow("not what the call's schema says");
    },
  );
});

describe("A request in which a batch comes twice", () => {
  const field = (tag: number, ...parts: Uint8Array[]) => {
    const content = Buffer.concat(parts);
    return Buffer.concat([Buffer.of(tag, content.length), content]);
  };
  const records = encodeRecordBatch([{ key: undefined, value: Buffer.from("a"), headers: [] }]);
  const [batch, results] = [field(0x0a, records), field(0x1a, records)];
  const id = field(0x0a, Buffer.of(0x08, 0, 0x10, 1, 0x18, 0));

  it.each([
    ["Append", "batch", Buffer.concat([batch, batch])],
    ["AppendStream", "batch", field(0x12, batch, batch)],
    ["Work", "results", field(0x12, id, results, results)],
  ] as const)("is refused, because a part would be lost: %s with %s", (call, name, bytes) => {
    expect(logService()[call].requestDeserialize(bytes)).toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining(`has the field "${name}" twice`),
    });
  });

  it("differs from one with another message twice, whose parts are merged", () => {
    const bytes = Buffer.concat([field(0x0a, Buffer.of(0x08, 1)), field(0x0a, Buffer.of(0x10, 2))]);
    const { open } = accept(logService().AppendStream.requestDeserialize(bytes));
    expect(open).toMatchObject({ producerId: 1, producerEpoch: 2 });
  });

  it("is accepted if the field is a list", () => {
    const append = field(0x12, batch);
    const bytes = Buffer.concat([field(0x0a), append, append]);
    expect(accept(logService().AppendStream.requestDeserialize(bytes)).appends).toHaveLength(2);
  });
});

describe("The text of a message", () => {
  const failure = {
    id: { offset: 1, attempt: 1, dead: false },
    error: "caf?",
    results: Buffer.of(),
  };

  it.each([
    [adminService().CreateLog, { name: "caf?" }, '"name" of CreateLogRequest'],
    [logService().Work, { join: { queue: "caf?" }, outcomes: [] }, '"queue" of JoinQueue'],
    [logService().Work, { join: null, outcomes: [failure], stop: false }, '"error" of JobOutcome'],
  ])("is refused with its field if it is not UTF-8: $2", (call, message, place) => {
    const latin1 = call.requestSerialize(message).toString("latin1").replace("caf?", "café");

    expect(call.requestDeserialize(Buffer.from(latin1, "latin1"))).toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining(`the field ${place} is not UTF-8`),
    });
  });

  it.each([
    ["café 😀", "café 😀"],
    ["cut \ud83d", "cut \ufffd"],
  ])("is always written so that it can be read: %j", (name, read) => {
    const { requestSerialize, requestDeserialize } = adminService().CreateLog;

    expect(requestDeserialize(requestSerialize({ name }))).toMatchObject({ name: read });
  });
});

describe("The lists of a message", () => {
  const field = (tag: number, content: Buffer) => {
    const head = Buffer.alloc(6, tag);
    return Buffer.concat([head.subarray(0, writeVarint(head, 1, content.length)), content]);
  };
  const times = (count: number, ...bytes: number[]) =>
    Buffer.alloc(count * bytes.length, Buffer.from(bytes));
  const SUCCESS = [0x12, 10, 0x0a, 6, 0x08, 0, 0x10, 1, 0x18, 0, 0x1a, 0];
  const { AppendStream, CheckRepeat, Work } = logService();

  it.each([
    ["outcomes", Work.requestDeserialize, (n: number) => times(n, 0x12, 0)],
    ["outcomes", Work.requestDeserialize, (n: number) => times(n, ...SUCCESS)],
    ["held", Work.requestDeserialize, (n: number) => field(0x0a, times(n, 0x82, 1, 0))],
    ["appends", AppendStream.requestDeserialize, (n: number) => times(n, 0x12, 0)],
    ["checksums", CheckRepeat.requestDeserialize, (n: number) => field(0x1a, times(n, 1))],
    ["checksums", CheckRepeat.requestDeserialize, (n: number) => times(n, 0x18, 1)],
    ["nodeIds", adminService().PreferLeaders.requestDeserialize, (n: number) => times(n, 0x0a, 0)],
    ["messages", raftService().Logs.requestDeserialize, (n: number) => times(n, 0x0a, 0)],
    ["messages", raftService().Logs.responseDeserialize, (n: number) => times(n, 0x0a, 0)],
  ])("may reach the limit, and not pass it: %s (%#)", (name, decode, bytesOf) => {
    const read = (count: number) => () => accept<object>(decode(bytesOf(count)));
    expect(read(MAX_MESSAGE_ELEMENTS)).not.toThrow();
    expect(read(MAX_MESSAGE_ELEMENTS + 1)).toThrow(`the list "${name}"`);
  });

  it("cannot hide behind a number that claims to be bytes", () => {
    const hidden = field(0x1a, times(MAX_MESSAGE_ELEMENTS + 1, 0x12, 0));
    expect(() => accept(Work.requestDeserialize(hidden))).toThrow(
      "not what the call's schema says",
    );
  });
});
