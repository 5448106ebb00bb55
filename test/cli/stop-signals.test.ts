import { readdirSync, readFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { onStopSignal, SAME_SIGNAL_MS } from "../../src/cli/stop-signals.ts";

/** Calls only the newest listener, because the test runner may have its own. */
function receive(signal: NodeJS.Signals): void {
  process.listeners(signal).at(-1)?.(signal);
}

describe("the signals that stop a command", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it.each(["SIGINT", "SIGTERM"] as const)("count a Ctrl-C and a parent's %s once", (repeated) => {
    const calls: string[] = [];
    using _signals = onStopSignal(
      (exitCode) => calls.push(`stop ${exitCode}`),
      (exitCode) => calls.push(`force ${exitCode}`),
    );
    const typeCtrlC = (): void => {
      receive("SIGINT");
      vi.advanceTimersByTime(100);
      receive(repeated);
      vi.advanceTimersByTime(SAME_SIGNAL_MS);
    };
    typeCtrlC();
    expect(calls).toEqual(["stop 130"]);
    typeCtrlC();
    expect(calls).toEqual(["stop 130", "force 130"]);
  });

  it("are handled by no command on its own", () => {
    const own = readdirSync("src/cli/commands").filter((name) =>
      /\b(on|once)\((process, )?"SIG(INT|TERM)"/.test(
        readFileSync(`src/cli/commands/${name}`, "utf8"),
      ),
    );
    expect(own).toEqual([]);
  });
});
