import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { repositoryPath } from "../../scripts/support/repository-path.ts";
import { copyImageContext } from "./checkout.ts";
import { USER_ENVIRONMENT } from "./environment.ts";
import { IS_SECOND_TIER } from "./seed.ts";

const run = promisify(execFile);

export const IMAGE = "balsa:test";

// The library's cleanup container needs a registry, so each test removes what it started.
process.env["TESTCONTAINERS_RYUK_DISABLED"] ??= "true";
// Inside a container, the library would take the engine for that of another host.
process.env["TESTCONTAINERS_HOST_OVERRIDE"] ??= "localhost";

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

/** Returns a label that changes with anything that the image is made of. */
async function labelOfCheckout(): Promise<string> {
  const hash = createHash("sha256").update(`${process.version} ${IS_SECOND_TIER}`);
  hash.update(await readFile(repositoryPath("dist/.source-hash")));
  for (const command of ["rev-parse", "diff"]) {
    const options = { cwd: repositoryPath("."), maxBuffer: Infinity };
    hash.update((await run("git", [command, "HEAD"], options)).stdout);
  }
  return `checkout=${hash.digest("hex")}`;
}

/** Builds the image of deploy/Dockerfile from this checkout, unless another test file has. */
export async function buildImage(): Promise<void> {
  const label = await labelOfCheckout();
  const built = await run("docker", ["images", "--quiet", `--filter=label=${label}`, IMAGE]);
  if (built.stdout !== "") return;

  const context = await mkdtemp(join(tmpdir(), "balsa-context-"));
  try {
    copyImageContext(context);
    await dockerBuild(context, [
      "--tag",
      IMAGE,
      `--label=${label}`,
      "--file=deploy/Dockerfile",
      ".",
    ]);
  } finally {
    await rm(context, { recursive: true, force: true });
  }
}

/** Runs `docker build` with these arguments, on a base image that needs no registry. */
export async function dockerBuild(cwd: string, words: readonly string[]): Promise<void> {
  await run(repositoryPath("test/containers/image/build.sh"), words, {
    cwd,
    env: USER_ENVIRONMENT,
  });
}

/** Returns the variable with which Testcontainers takes that base image for `node:26-slim`. */
export async function localBaseImage(): Promise<string> {
  await dockerBuild(repositoryPath("."), []);
  await run("docker", ["tag", "balsa-base:test", "localhost/balsa-test/node:26-slim"]);
  return "TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX=localhost/balsa-test";
}
