import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { repositoryPath } from "../../../scripts/support/repository-path.ts";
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
  await dockerBuild(repositoryPath("."), ["--tag", IMAGE, "--file", "deploy/Dockerfile", "."]);
}

/** Runs `docker build` with these arguments, on a base image that needs no registry. */
export async function dockerBuild(cwd: string, words: readonly string[]): Promise<void> {
  await run(repositoryPath("test/containers/image/build.sh"), words, {
    cwd,
    env: USER_ENVIRONMENT,
  });
}
