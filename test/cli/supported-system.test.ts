import { describe, expect, it } from "vitest";
import { balsa } from "./run-balsa.ts";

const LIKE_WINDOWS = "Object.defineProperty(process, 'platform', { value: 'win32' })";
const nodeFlags = ["--import", `data:text/javascript,${LIKE_WINDOWS}`];

describe("on native Windows", () => {
  it.each(["start", "cluster status"])("`%s` points to WSL 2", async (command) => {
    expect(await balsa(command.split(" "), { nodeFlags })).toMatchObject({
      code: 1,
      stderr: `balsa: \`balsa ${command}\` does not work on native Windows: run it in WSL 2\n`,
    });
  });

  it("a command without a data directory runs", async () => {
    expect(await balsa(["version"], { nodeFlags })).toMatchObject({ code: 0 });
  });
});
