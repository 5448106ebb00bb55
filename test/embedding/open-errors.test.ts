import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type ServiceError, status } from "@grpc/grpc-js";
import { expect, it, onTestFinished } from "vitest";
import { open } from "../../src/embedding/open.ts";

it("gives an error of the node of open() its gRPC status as the cause", async () => {
  const folder = mkdtempSync(join(tmpdir(), "balsa-open-errors-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  await using client = await open(folder);

  const refused = client.admin.changeSettings({ segmentBytes: 1 });
  const error = await refused.catch((thrown: unknown) => thrown);

  const cause = { code: status.INVALID_ARGUMENT, details: expect.stringContaining("segment") };
  expect(error).toMatchObject({ cause: { code: "INVALID_ARGUMENT", cause } });
  const { metadata } = (error as { cause: { cause: ServiceError } }).cause.cause;
  expect(metadata.get("balsa-code")).toEqual(["INVALID_ARGUMENT"]);
  expect(metadata.get("balsa-leader")).toEqual([]);
  expect(metadata.getMap()).toMatchObject({ "balsa-outcome": "failed" });
});
