import { afterEach, describe, expect, it, vi } from "vitest";
import { BufferedOutput } from "../../../src/cli/output/buffered-output.ts";
import { turns } from "../../support/until.ts";

afterEach(() => void vi.restoreAllMocks());

function watchStdout(hasRoom: boolean): readonly string[] {
  const writes: string[] = [];
  vi.spyOn(process.stdout, "write").mockImplementation((bytes) => {
    writes.push(Buffer.from(bytes).toString());
    return hasRoom;
  });
  return writes;
}

describe("flushSoon", () => {
  it("gives a burst of lines one write", async () => {
    const [writes, output] = [watchStdout(true), new BufferedOutput()];
    for (let line = 0; line < 100; line++) {
      output.add("é\n");
      await output.flushSoon();
    }

    await turns(1);
    expect(writes).toEqual(["é\n".repeat(100)]);
  });

  it("makes its caller wait while the reader is slow", async () => {
    const [writes, output] = [watchStdout(false), new BufferedOutput()];
    output.add("a");
    await output.flushSoon();
    await turns(1);

    output.add("b");
    const waiting = output.flushSoon();
    await turns(2);
    expect(waiting).toBeDefined();
    expect(output.flushSoon()).toBe(waiting);
    expect(writes).toEqual(["a"]);

    for (const _ of ["a", "b"]) {
      process.stdout.emit("drain");
      await turns(1);
    }
    await waiting;
    expect(writes).toEqual(["a", "b"]);
  });
});
