import { afterEach, describe, expect, it, vi } from "vitest";
import { Screen } from "../../../src/cli/output/screen.ts";

function drawnOn(terminal: { isTTY?: boolean; columns?: number; rows?: number }) {
  let drawn = "";
  vi.spyOn(process.stdout, "write").mockImplementation((data) => {
    drawn += String(data);
    return true;
  });
  const screen = new Screen(terminal as NodeJS.WriteStream);
  return { screen, take: () => drawn };
}

afterEach(() => vi.restoreAllMocks());

describe("a screen", () => {
  it("is redrawn in place on a terminal", async () => {
    const { screen, take } = drawnOn({ isTTY: true, columns: 80, rows: 24 });
    await screen.draw("a\nb\n");
    await screen.draw("c\n");
    expect(take()).toBe("\u001B[Ka\n\u001B[Kb\n\u001B[J" + "\u001B[2A\r\u001B[Kc\n\u001B[J");
  });

  it("is cut to the size of the terminal, because wrapped lines cannot be redrawn", async () => {
    const { screen, take } = drawnOn({ isTTY: true, columns: 3, rows: 3 });
    await screen.draw("abcdef\n2\n3\n4\n");
    expect(take()).toBe("\u001B[Kabc\n\u001B[K2\n\u001B[J");
  });

  it("begins again at the top when the size of the terminal has changed", async () => {
    const terminal = { isTTY: true, columns: 80, rows: 24 };
    const { screen, take } = drawnOn(terminal);
    await screen.draw("a\n");
    terminal.columns = 40;
    await screen.draw("b\n");
    await screen.draw("c\n");
    const [a, b, c] = ["a", "b", "c"].map((text) => `\u001B[K${text}\n\u001B[J`);
    expect(take()).toBe(`${a}\u001B[H\u001B[2J${b}\u001B[1A\r${c}`);
  });

  it("is appended if the output is not a terminal", async () => {
    const { screen, take } = drawnOn({});
    await screen.draw("a\n");
    await screen.draw("b\n");
    expect(take()).toBe("a\n\nb\n");
  });
});
