import { status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";
import { reasonOf, withReason } from "../../src/common/error-reasons.ts";
import { LogError } from "../../src/common/errors.ts";
import { deletedLog, unknownLog } from "../../src/common/log-errors.ts";
import { errorAbout } from "../../src/common/log-hints.ts";
import { fromStatus, toStatus } from "../../src/wire/status.ts";

describe("the reason of an error", () => {
  it("survives when the error is wrapped or gets the name of its log", () => {
    const error = withReason("deletedLogId", new LogError("INVALID_ARGUMENT", "any words"));
    expect(reasonOf(new LogError("UNAVAILABLE", "other words", { cause: error }))).toBe(
      "deletedLogId",
    );
    expect(reasonOf(errorAbout("orders", error))).toBe("deletedLogId");
  });

  it("is undefined for other errors, also for one that is its own cause", () => {
    const error = new Error("the batch has 5 bytes");
    error.cause = error;
    expect(reasonOf(error)).toBeUndefined();
    expect(reasonOf("text")).toBeUndefined();
  });

  it("is read from the status of a failed call", () => {
    const reasonIn = (code: number, details: string) =>
      reasonOf(fromStatus({ code, details }, false));
    expect(reasonIn(status.UNAVAILABLE, "a:1: no TLS connection: it does not use TLS")).toBe(
      "noTls",
    );
    expect(reasonIn(status.UNAVAILABLE, "a:1 closed the connection")).toBe("closedInHandshake");
    expect(reasonOf(fromStatus(toStatus(deletedLog()), false))).toBe("deletedLogId");
    expect(reasonOf(fromStatus(toStatus(unknownLog("orders")), false))).toBeUndefined();
  });
});
