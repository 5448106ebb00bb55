import { describe, expect, it, vi } from "vitest";
import { LogError } from "../src/common/errors.ts";
import { failureOf, withinSomeLimit } from "./support/until.ts";

type Call = (limitMs: number) => Promise<unknown>;

const rightAfter = (first: Call) =>
  vi.fn<Call>().mockImplementationOnce(first).mockResolvedValue("right");
const check = (result: unknown) => expect(result).toBe("right");

describe("withinSomeLimit", () => {
  it.each<[string, Call]>([
    ["a call", () => Promise.reject(new LogError("TIMEOUT", "too late"))],
    ["a command", () => Promise.resolve({ code: 2, stderr: "no answer within 100 ms" })],
  ])("repeats %s that ran out of time", async (_, first) => {
    const call = rightAfter(first);
    await withinSomeLimit(call, check);
    expect(call.mock.calls).toEqual([[100], [400]]);
  });

  it.each<[string, Call]>([
    ["a wrong answer", () => Promise.resolve("wrong")],
    ["another error", () => Promise.reject(new LogError("CORRUPT", "wrong"))],
    ["an unwanted success", () => failureOf(Promise.resolve())],
  ])("does not hide %s", async (_, first) => {
    await expect(withinSomeLimit(rightAfter(first), check)).rejects.toThrow(/wrong|must fail/);
  });
});
