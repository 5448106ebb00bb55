// The quick checks of the example for Go. Building it takes a minute, which client.go.test.ts does.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";

const EXAMPLE = "docs/examples/4-go/main.go";

describe("The source of the Go example", () => {
  it("is valid and formatted", () => {
    const root = execFileSync("go", ["env", "GOROOT"], { encoding: "utf8" }).trim();

    expect(execFileSync(`${root}/bin/gofmt`, ["-d", EXAMPLE], { encoding: "utf8" })).toBe("");
  });

  it("names only messages and services of the schema", () => {
    const schema = readFileSync("proto/balsa/log/v1/log.proto", "utf8");
    const known = schema.match(/(?<=^(message|service) )\w+/gm);
    const used = readFileSync(EXAMPLE, "utf8").match(/(?<=\bbalsa\.)[A-Z]\w+/g);

    expect(used).toContain("AppendRequest");
    expect(known).toEqual(
      expect.arrayContaining(used.map((name) => name.replace(/^(?:New)?(\w+)Client$/, "$1"))),
    );
  });
});
