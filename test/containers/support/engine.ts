import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { repositoryPath } from "../../../scripts/support/repository-path.ts";
import { copyCheckout } from "../../support/checkout.ts";
import { USER_ENVIRONMENT } from "../../support/environment.ts";

const run = promisify(execFile);

export const IMAGE = "balsa:test";

// The library's cleanup container needs a registry, so each test removes what it started.
process.env["TESTCONTAINERS_RYUK_DISABLED"] ??= "true";

/** Tells whether a container engine answers. In CI a missing engine is a failure. */
export async function engineAnswers(): Promise<boolean> {
  try {
    await run("docker", ["info"]);
    return true;
  } catch (cause) {
    if (process.env["CI"] !== "true") return false;
    throw new Error("no container engine answers, and CI must have one", { cause });
  }
}

/** Builds the image of deploy/Dockerfile from the current source. */
export async function buildImage(): Promise<void> {
  const checkout = mkdtempSync(join(tmpdir(), "balsa-image-"));
  try {
    copyCheckout(checkout);
    await dockerBuild(checkout, ["--tag", IMAGE, "--file", "deploy/Dockerfile", "."]);
  } finally {
    rmSync(checkout, { recursive: true, force: true });
  }
}

/** Runs `docker build` with these arguments, on a base image that needs no registry. */
export async function dockerBuild(cwd: string, words: readonly string[]): Promise<void> {
  await run(repositoryPath("test/containers/image/build.sh"), words, {
    cwd,
    env: USER_ENVIRONMENT,
  });
}
