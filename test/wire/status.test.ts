import type { IncomingHttpHeaders } from "node:http2";
import { Metadata, type MethodDefinition, status } from "@grpc/grpc-js";
import { fromJSON } from "@grpc/proto-loader";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ERROR_CODES, LogError } from "../../src/common/errors.ts";
import { STATUS_OF_CODE } from "../../src/wire/error-fields.ts";
import { fromStatus, toStatus } from "../../src/wire/status.ts";

const facts = ({ code, message, outcome, retryable, leader, term, hint, ...rest }: LogError) => ({
  code,
  message,
  outcome,
  retryable,
  leader,
  term,
  hint,
  logStartOffset: rest.logStartOffset,
});

/** What HTTP/2 lets through: percent-encoded details, printable metadata. */
function throughTheWire(sent: ReturnType<typeof toStatus>) {
  const headers = sent.metadata.toHttp2Headers() as IncomingHttpHeaders;
  const metadata = Metadata.fromHttp2Headers(headers);
  return { code: sent.code, details: decodeURI(encodeURI(sent.details)), metadata };
}

describe("a LogError", () => {
  it.each(ERROR_CODES)("%s comes back as it was sent, whatever the call was", (code) => {
    for (const outcome of ["failed", "unknown"] as const) {
      const error = new LogError(code, "the words of it – all of them", {
        outcome,
        leader: "[::1]:7101",
        term: 12,
        logStartOffset: 2 ** 53 - 1,
        hint: "do this; then „that“ at 100 %",
      });
      for (const mayHaveEffect of [true, false]) {
        const back = fromStatus(throughTheWire(toStatus(error)), mayHaveEffect);
        expect(facts(back)).toEqual(facts(error));
      }
    }
  });

  it("keeps absent details absent", () => {
    const error = new LogError("NO_QUORUM", "no");
    expect(facts(fromStatus(throughTheWire(toStatus(error)), true))).toEqual(facts(error));
  });

  it("has the gRPC status for its code", () => {
    expect(STATUS_OF_CODE).toMatchObject({
      NOT_LEADER: status.UNAVAILABLE,
      NO_QUORUM: status.UNAVAILABLE,
      EXPECTATION_FAILED: status.FAILED_PRECONDITION,
      OFFSET_TRIMMED: status.OUT_OF_RANGE,
      OFFSET_BEYOND_END: status.OUT_OF_RANGE,
      PRODUCER_FENCED: status.ABORTED,
      BACKPRESSURE: status.RESOURCE_EXHAUSTED,
      STORAGE_FULL: status.RESOURCE_EXHAUSTED,
      RECORD_TOO_LARGE: status.INVALID_ARGUMENT,
      CORRUPT: status.DATA_LOSS,
      TIMEOUT: status.DEADLINE_EXCEEDED,
    });
  });

  it("can be sent with any characters in its message", async () => {
    const anything = fc.string({ unit: "binary", maxLength: 3000 });
    await fc.assert(
      fc.property(anything, anything, (message, hint) => {
        const sent = toStatus(new LogError("UNAVAILABLE", `${message}\uD800`, { hint }));
        const back = fromStatus(throughTheWire(sent), true);
        expect(back.code).toBe("UNAVAILABLE");
        expect(back.message.length).toBeLessThanOrEqual(1024);
      }),
    );
  });
});

/** The messages of google/rpc/status.proto and error_details.proto; the call only decodes them. */
const googleRpc = fromJSON({
  nested: {
    Status: {
      fields: {
        code: { type: "int32", id: 1 },
        message: { type: "string", id: 2 },
        details: { rule: "repeated", type: "Any", id: 3 },
      },
    },
    Any: { fields: { typeUrl: { type: "string", id: 1 }, value: { type: "ErrorInfo", id: 2 } } },
    ErrorInfo: {
      fields: {
        reason: { type: "string", id: 1 },
        domain: { type: "string", id: 2 },
        // A map is a list of entries on the wire.
        metadata: { rule: "repeated", type: "Entry", id: 3 },
      },
    },
    Entry: { fields: { key: { type: "string", id: 1 }, value: { type: "string", id: 2 } } },
    RawStatus: { fields: { details: { rule: "repeated", type: "RawAny", id: 3 } } },
    RawAny: { fields: { typeUrl: { type: "string", id: 1 }, value: { type: "bytes", id: 2 } } },
    RawDecoder: {
      methods: { Decode: { requestType: "RawStatus", responseType: "RawStatus", comment: "" } },
    },
    Decoder: {
      methods: { Decode: { requestType: "Status", responseType: "Status", comment: "" } },
    },
  },
});

describe("the details of an error", () => {
  it("are a google.rpc.ErrorInfo with the leader's address", () => {
    const { Decode } = googleRpc["Decoder"] as Record<string, MethodDefinition<object, object>>;
    const long = "n2 leads – ".repeat(50);
    const error = new LogError("NOT_LEADER", long, { leader: "127.0.0.1:7102", term: 3 });

    const [details] = throughTheWire(toStatus(error)).metadata.get("grpc-status-details-bin");

    expect(Decode?.responseDeserialize(details as Buffer)).toEqual({
      code: status.UNAVAILABLE,
      message: long,
      details: [
        {
          typeUrl: "type.googleapis.com/google.rpc.ErrorInfo",
          value: {
            reason: "NOT_LEADER",
            domain: "balsa",
            metadata: [
              { key: "outcome", value: "failed" },
              { key: "leader", value: "127.0.0.1:7102" },
              { key: "term", value: "3" },
            ],
          },
        },
      ],
    });
  });
});

describe("a refusal for lack of room", () => {
  it("says when to try again: in the metadata, and as a google.rpc.RetryInfo", () => {
    const { Decode } = googleRpc["RawDecoder"] as Record<string, MethodDefinition<object, object>>;
    const sent = throughTheWire(toStatus(new LogError("BACKPRESSURE", "too much waits")));
    expect(fromStatus(sent, true)).toMatchObject({ code: "BACKPRESSURE", retryAfterMs: 100 });
    const [details] = sent.metadata.get("grpc-status-details-bin");
    // 100 ms: no seconds, and 100 million nanoseconds.
    const value = Buffer.from("0a0708001080c2d72f", "hex");
    expect(Decode?.responseDeserialize(details as Buffer)).toMatchObject({
      details: [{}, { typeUrl: "type.googleapis.com/google.rpc.RetryInfo", value }],
    });
  });

  it("is the only error that demands a pause", () => {
    const pauses = ERROR_CODES.filter((code) => new LogError(code, "").retryAfterMs !== undefined);
    expect(pauses).toEqual(["BACKPRESSURE", "STORAGE_FULL"]);
  });
});

describe("an exception of the server", () => {
  it.each([
    ["an Error", new Error("ENOENT: secret.key")],
    ["a TypeError", new TypeError("cannot read x of undefined")],
    ["a string", "secret"],
    ["nothing", undefined],
    ["one that became a LogError", LogError.from(new Error("ENOENT: secret.key"))],
  ])("is sent without its message: %s", (_what, thrown) => {
    const sent = toStatus(thrown);
    expect(sent.code).toBe(status.INTERNAL);
    expect(JSON.stringify([sent.details, sent.metadata.getMap()])).not.toMatch(/secret|undefined/);
    expect(fromStatus(throughTheWire(sent), true)).toMatchObject({
      code: "UNAVAILABLE",
      outcome: "unknown",
      retryable: false,
    });
  });
});

describe("a status without Balsa's metadata", () => {
  const bare = (code: number, details = "") => ({ code, details, metadata: new Metadata() });

  it("becomes a LogError, whatever its code", () => {
    for (let code = -1; code < 30; code++) {
      for (const mayHaveEffect of [true, false]) {
        const error = fromStatus(bare(code), mayHaveEffect);
        expect(ERROR_CODES).toContain(error.code);
        expect(error.message).not.toBe("");
        if (!mayHaveEffect) expect(error.outcome).toBe("failed");
      }
    }
  });

  it("means an unknown outcome when the connection of an append breaks", () => {
    const dropped = bare(status.UNAVAILABLE, "Connection dropped");
    expect(fromStatus(dropped, true)).toMatchObject({
      code: "UNAVAILABLE",
      outcome: "unknown",
      retryable: false,
    });
    expect(fromStatus(dropped, false)).toMatchObject({ outcome: "failed", retryable: true });
  });

  it("means a failed outcome when there was no connection", () => {
    const details = "No connection established. Last error: connect ECONNREFUSED 127.0.0.1:7101";
    const error = fromStatus(bare(status.UNAVAILABLE, details), true);
    expect(error).toMatchObject({ outcome: "failed", retryable: true });
  });

  it.each([
    [status.DEADLINE_EXCEEDED, "Deadline exceeded after 1s", "TIMEOUT", "unknown"],
    [status.CANCELLED, "Cancelled on client", "ABORTED", "unknown"],
    [status.INTERNAL, "RST_STREAM", "UNAVAILABLE", "unknown"],
    [status.UNKNOWN, "?", "UNAVAILABLE", "unknown"],
    [status.RESOURCE_EXHAUSTED, "Received message larger than max", "RECORD_TOO_LARGE", "unknown"],
    [status.RESOURCE_EXHAUSTED, "quota", "BACKPRESSURE", "unknown"],
    [status.UNIMPLEMENTED, "The server does not implement", "INVALID_ARGUMENT", "failed"],
    [status.UNIMPLEMENTED, "Received HTTP status code 404", "UNAVAILABLE", "unknown"],
    [status.UNAUTHENTICATED, "who?", "PERMISSION_DENIED", "failed"],
    [status.DATA_LOSS, "lost", "CORRUPT", "unknown"],
  ])("%i (%s) is %s, %s", (code, details, expected, outcome) => {
    expect(fromStatus(bare(code, details), true)).toMatchObject({ code: expected, outcome });
  });

  it("ignores invalid values in Balsa's metadata", () => {
    const metadata = new Metadata();
    metadata.set("balsa-code", "ALL_IS_WELL");
    expect(fromStatus({ code: status.INTERNAL, details: "", metadata }, true)).toMatchObject({
      code: "UNAVAILABLE",
      outcome: "unknown",
    });
    metadata.set("balsa-code", "NOT_LEADER");
    metadata.set("balsa-term", "1e99");
    metadata.set("balsa-log-start-offset", "-1");
    metadata.set("balsa-leader", "%zz");
    const error = fromStatus({ code: status.UNAVAILABLE, details: "", metadata }, true);
    expect(error).toMatchObject({
      code: "NOT_LEADER",
      outcome: "unknown",
      leader: "%zz",
      term: undefined,
      logStartOffset: undefined,
    });
  });

  it("becomes a LogError, whatever it contains", async () => {
    await fc.assert(
      fc.property(
        fc.record({ code: fc.anything(), details: fc.anything(), metadata: fc.anything() }),
        (failed) => {
          expect(ERROR_CODES).toContain(fromStatus(failed, true).code);
        },
      ),
    );
  });
});
