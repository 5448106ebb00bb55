import { readFileSync } from "node:fs";
import { status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";
import { GENERATED, pageWith } from "../../scripts/reference.ts";
import { ERROR_CODES, LogError } from "../../src/common/errors.ts";
import { PROBLEM_KINDS } from "../../src/common/problems.ts";
import { ROUTES } from "../../src/kafka/service.ts";
import { STATUS_OF_CODE } from "../../src/wire/error-fields.ts";

describe("the tables of the manual", () => {
  it.each(Object.entries(GENERATED))("are current in %s", async (path, tables) => {
    expect(readFileSync(path, "utf8"), "`npm run tool -- reference` writes them").toBe(
      await pageWith(path, tables),
    );
  });

  it("have every error code, with its gRPC status and whether it is retried", () => {
    const page = readFileSync("docs/reference/errors-and-limits.md", "utf8");
    const listed = [...page.matchAll(/^\| `([A-Z_]+)`(\*?) .* `(\w+)` \|$/gm)].map(
      ([, code, star, grpc]) => `${code}${star} ${grpc}`,
    );
    const defined = ERROR_CODES.map((code) => {
      const star = new LogError(code, "").retryable ? "*" : "";
      return `${code}${star} ${status[STATUS_OF_CODE[code]]}`;
    });
    expect(listed.toSorted()).toEqual(defined.toSorted());
  });

  it("have every kind of problem, and no other", () => {
    const page = readFileSync("docs/guide/troubleshooting.md", "utf8");
    const cells = page.replace(/^[^]*## Problems that a node reports/, "").match(/^\| `[^|]+/gm);
    const listed = cells?.join("").match(/\w+/g);
    expect(listed?.toSorted()).toEqual(Object.keys(PROBLEM_KINDS).toSorted());
  });

  it("have every call of the Kafka port with its versions", () => {
    const listed = readFileSync("docs/reference/kafka.md", "utf8").match(/\w+ \d+–\d+/g);
    const served = ROUTES.map(({ api }) => `${api.name} ${api.versions.join("–")}`);
    expect(new Set(listed)).toEqual(new Set(served));
  });
});
