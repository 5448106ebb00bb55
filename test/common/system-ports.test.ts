import { expect, it, vi } from "vitest";
import { systemScheduler } from "../../src/common/system-ports.ts";

it("rounds a timer's delay up to whole milliseconds", () => {
  const started = vi.spyOn(globalThis, "setTimeout");
  try {
    for (const delayMs of [0, 4.2, 5]) systemScheduler.after(delayMs, () => undefined)();
    expect(started.mock.calls.map(([, delayMs]) => delayMs)).toEqual([0, 5, 5]);
  } finally {
    started.mockRestore();
  }
});
