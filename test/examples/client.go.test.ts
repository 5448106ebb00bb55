// @module-tag release-only
import { execFile } from "node:child_process";
import { cp, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, it } from "vitest";
import { checkExample } from "../support/example-program.ts";
import { USER_ENVIRONMENT } from "../support/environment.ts";

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, "../..");
const FOLDER = "docs/examples/4-go";
/** Without optimization and debug data, Go compiles gRPC and its own library in half the time. */
const QUICKLY = "'-gcflags=all=-N -l -dwarf=false' -ldflags=-w";
/** These tags leave out gRPC's pages for debugging, and an HTTP/2 that gRPC does not use. */
const TAGS = "-tags=grpcnotrace,nethttpomithttp2";
const GOFLAGS = `${USER_ENVIRONMENT["GOFLAGS"] ?? ""} ${QUICKLY} ${TAGS}`;
const env = { ...USER_ENVIRONMENT, GOFLAGS, CGO_ENABLED: "0" };

/** The test starts where a reader does: nothing in the example's folder is generated yet. */
describe("The Go example", () => {
  let directory: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "balsa-go-"));
    await cp(`${ROOT}/proto`, join(directory, "proto"), { recursive: true });
    for (const name of ["go.mod", "go.sum", "main.go"]) {
      await cp(`${ROOT}/${FOLDER}/${name}`, join(directory, FOLDER, name));
    }
    const cwd = join(directory, FOLDER);
    try {
      await run("go", ["generate"], { cwd, env });
      await run("go", ["build", "-o", "example"], { cwd, env });
    } catch (cause) {
      const needs = "Go 1.27 and protoc (on Debian: apt-get install protobuf-compiler)";
      throw new Error(`this test needs ${needs}`, { cause });
    }
  });

  afterAll(() => rm(directory, { recursive: true, force: true }));

  it("appends once and reads as a group, while the leader and the program are killed", () =>
    checkExample({ command: join(directory, FOLDER, "example"), value: "hello from Go" }));
});
