// @module-tag release-only
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, GenericContainer, Network, Wait } from "testcontainers";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { validFor } from "../../src/cli/authority.ts";
import {
  composeEnvironments,
  type Environment,
  kubernetesEnvironments,
} from "../deploy/environments.ts";
import { expired, TestAuthority } from "../support/certificates.ts";
import { buildImage, engineAnswers, IMAGE } from "../support/container-engine.ts";

const authority = await TestAuthority.create();
afterAll(() => authority[Symbol.dispose]());

/** The arguments of a `balsa` command, and the text that it must print if it must be refused. */
type Command = readonly [words: string, refusal?: string];

const LONG_TIMEOUT = { timeout: 120_000, interval: 1000 };

async function succeeding(run: () => Promise<ExecResult | undefined>): Promise<ExecResult> {
  const done = await run();
  if (done?.exitCode !== 0) throw new Error(done?.output);
  return done;
}

/** Starts a node in each environment, and runs commands in the first container. */
async function expectOf(
  nodes: ReadonlyMap<string, Environment>,
  hostOf: (name: string) => string,
  commands: readonly Command[],
): Promise<void> {
  const network = await new Network().start();
  const containers = await Promise.all(
    [...nodes].map(([name, environment]) =>
      new GenericContainer(IMAGE)
        .withNetwork(network)
        .withNetworkAliases(hostOf(name))
        .withEnvironment(environment)
        // The files belong to root there, and the image's user is `node`.
        .withCopyDirectoriesToContainer([
          { source: authority.directory, target: "/certs", mode: 0o755 },
        ])
        .withCommand(["start"])
        .withWaitStrategy(Wait.forLogMessage(/serves clients at/))
        .start(),
    ),
  );
  try {
    for (const [words, refusal] of commands) {
      const run = async () => containers[0]?.exec(["balsa", ...words.split(" ")]);
      // On a busy machine an election may come between two commands.
      const done =
        words === "check" ? await vi.waitFor(() => succeeding(run), LONG_TIMEOUT) : await run();
      const { exitCode, output = "" } = done ?? {};
      expect({ words, succeeds: exitCode === 0, output }).toMatchObject({
        succeeds: refusal === undefined,
        output: expect.stringContaining(refusal ?? "") as string,
      });
    }
  } finally {
    await Promise.all(containers.map((container) => container.stop({ timeout: 0 })));
    await network.stop();
  }
}

// test/containers/cluster.system.test.ts says so when there is no engine, and fails in CI.
describe.runIf(await engineAnswers())("nodes with the settings of deploy/", () => {
  beforeAll(buildImage);

  it("have the packages for S3, and not the tools of the build", () => {
    const script = `
      const fs = await import("node:fs");
      const { S3Client } = await import("@aws-sdk/client-s3");
      const { Upload } = await import("@aws-sdk/lib-storage");
      const isThere = (name) => fs.existsSync("node_modules/" + name);
      console.log(S3Client.name, Upload.name, ["typescript", "testcontainers"].some(isThere));`;
    const run = ["run", "--rm", "--network=none", "--entrypoint=node", IMAGE];
    const words = [...run, "--input-type=module", "--eval", script];
    expect(execFileSync("docker", words, { encoding: "utf8" })).toBe("S3Client Upload false\n");
  });

  it.each(["12345", "12345:12345"])("may create their data directory as the user %s", (user) => {
    const script = "fs.mkdirSync(process.env.BALSA_DATA_DIR); process.getuid()";
    const run = ["run", "--rm", "--network=none", `--user=${user}`, "--entrypoint=node", IMAGE];

    expect(execFileSync("docker", [...run, "--print", script]).toString()).toBe("12345\n");
  });

  it("form a cluster that takes appends, by the Compose file", async () => {
    const commands = [["wait --for healthy --timeout 5m"], ["append hello"], ["check"]] as const;
    await expectOf(composeEnvironments(), (service) => service, commands);
  });

  it("form a cluster with TLS, by the Kubernetes manifest, that knows its clients", async () => {
    const hostOf = (pod: string) => `${pod}.balsa.default.svc`;
    const access = "clients: { writer: [append], reader: [read], old: [read] }\n";
    writeFileSync(join(authority.directory, "access.yaml"), access);
    const pods = [...kubernetesEnvironments()].map(
      ([pod, environment]) =>
        [pod, { ...environment, BALSA_ACCESS_FILE: "/certs/access.yaml" }] as const,
    );

    // `check` requires certificates that stay valid for a month.
    const validity = validFor(365);
    for (const [pod] of pods) {
      await authority.files(`balsa:node:${pod}`, { hosts: [hostOf(pod)], validity });
    }
    for (const name of ["writer", "reader"]) await authority.files(`balsa:client:${name}`);
    await authority.files("balsa:client:old", { validity: expired() });

    // These commands use the address of another machine.
    const there = `--endpoints ${hostOf("balsa-1")}:7101 --timeout 1m`;
    const as = (name: string) =>
      `${there} --tls-ca /certs/ca.crt --tls-cert /certs/${name}.crt --tls-key /certs/${name}.key`;

    await expectOf(new Map(pods), hostOf, [
      ["wait --for healthy --timeout 5m"],
      ["check"],
      [`append hello ${as("writer")}`],
      [`get 0 ${as("reader")}`],
      [`append hello ${as("reader")}`, "the right append"],
      [`get 0 ${as("writer")}`, "the right read"],
      [`get 0 ${as("old")}`, "expired"],
    ]);
  });
});
