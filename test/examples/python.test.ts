import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, it } from "vitest";
import { checkExample } from "../support/example-program.ts";
import { USER_ENVIRONMENT } from "../support/environment.ts";

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The example runs as it does for a reader, in a new Python environment with its one package. */
describe("The Python example", () => {
  let directory: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "balsa-python-"));
    try {
      await run("python3", ["-m", "venv", directory]);
      await run(`${directory}/bin/pip`, ["install", "--quiet", "--no-compile", "grpcio-tools"], {
        env: USER_ENVIRONMENT,
      });
    } catch (cause) {
      const needs = "python3 with venv (on Debian: apt-get install python3-venv) and PyPI";
      throw new Error(`this test needs ${needs}`, { cause });
    }
  });

  afterAll(() => rm(directory, { recursive: true, force: true }));

  it("appends once and reads as a group, while the leader and the program are killed", () =>
    checkExample({
      command: `${directory}/bin/python`,
      words: [`${ROOT}docs/examples/4-python.py`],
      env: { PYTHONPATH: `${ROOT}proto` },
      value: "hello from Python",
    }));
});
