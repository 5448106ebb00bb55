import { describe, expect, it } from "vitest";
import { PartitionFailures } from "../../../src/client/topics/partition-failures.ts";
import { LogError } from "../../../src/common/errors.ts";

function failuresOf({ closing = new AbortController().signal, enabled = true, ...options } = {}) {
  const topic = { binding: { partitions: 3 }, closing, policy: { enabled } };
  return new PartitionFailures(topic, options);
}

const errorOf = (code) => new LogError(code, "it fails");

/** Returns whether the call goes on after each of the three partitions has failed. */
const verdicts = (failures, thrown) => [0, 1, 2].map((at) => failures.outlasts(at, thrown));

describe("The failures of a topic's partitions", () => {
  it.each([
    ["CORRUPT", false, [true, true, false]],
    ["CORRUPT", true, [true, true, false]],
    ["NO_QUORUM", false, [true, true, false]],
    ["NO_QUORUM", true, [true, true, true]],
    ["PERMISSION_DENIED", true, [false, false, false]],
    ["OFFSET_TRIMMED", true, [false, false, false]],
    ["LOG_NOT_FOUND", true, [false, false, false]],
  ])("judge %s, with waitsOutOutages %s", (code, waitsOutOutages, expected) => {
    expect(verdicts(failuresOf({ waitsOutOutages }), errorOf(code))).toEqual(expected);
  });

  it("end the call after a program's error, without retries, and in a closed client", () => {
    const outage = errorOf("UNAVAILABLE");

    expect(failuresOf().outlasts(0, new TypeError("a bug"))).toBe(false);
    expect(failuresOf({ enabled: false }).outlasts(0, outage)).toBe(false);
    expect(failuresOf({ closing: AbortSignal.abort() }).outlasts(0, outage)).toBe(false);
  });

  it("do not count a partition that has recovered", () => {
    const failures = failuresOf();
    failures.outlasts(0, errorOf("CORRUPT"));
    failures.outlasts(1, errorOf("CORRUPT"));

    failures.served(0);

    expect(failures.outlasts(2, errorOf("CORRUPT"))).toBe(true);
  });
});
