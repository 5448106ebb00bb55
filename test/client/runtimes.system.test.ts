import { execFile, execFileSync } from "node:child_process";
import { cpSync, globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { balsa } from "../cli/run-balsa.ts";
import { USER_ENVIRONMENT } from "../support/environment.ts";
import { makeOnce } from "../support/make-once.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const RUNTIMES = [
  { name: "Bun", version: "1.5.0", file: "@oven/*/bin/bun", words: ["--no-install"] },
  { name: "Deno", version: "2.9.11", file: "@deno/*/deno", words: ["run", "--allow-all"] },
];

const PROGRAM = `
import { codecs, connect } from "balsa";

const { endpoints, tls, name } = JSON.parse(process.argv[2]);
const client = await connect({ endpoints, tls });
const log = await client.logs.create(name);
const tail = log.tail({ from: "start", to: 2, codec: codecs.text });
const reading = Array.fromAsync(tail, ({ value }) => value);

await log.producer().append({ value: "first" });
// An idle connection gets a keepalive, on which these runtimes have crashed.
await new Promise((resolve) => setTimeout(resolve, 3000));
await log.producer().append({ value: "second" });

const [jobs, done] = [[], new AbortController()];
const handler = ({ offset }) => void (jobs.push(offset) === 2 && done.abort());
await log.queue("jobs").work(handler, { signal: done.signal });
console.log(JSON.stringify({ read: await reading, jobs: jobs.toSorted() }));
await client.close();
`;

/** Installs a runtime from the package of its makers, and returns its program. */
function installed({ name, version, file }): string {
  const spec = `${name.toLowerCase()}@${version}`;
  const folder = resolve("node_modules/.cache/balsa-runtimes", spec);
  makeOnce(folder, (draft) => {
    const words = ["install", "--prefix", draft, "--ignore-scripts", "--no-audit", spec];
    execFileSync("npm", words, { env: USER_ENVIRONMENT });
  });
  return globSync(join(folder, "node_modules", file)).toSorted()[0];
}

/** Makes a project that has installed this checkout, and returns its program. */
function programIn(folder: string): string {
  writeFileSync(join(folder, "package.json"), JSON.stringify({ dependencies: { balsa: "*" } }));
  // Deno looks for a package's dependencies only if it is really inside `node_modules`.
  const packages = join(folder, "node_modules");
  for (const part of ["package.json", "dist/lib"]) {
    cpSync(part, join(packages, "balsa", part), { recursive: true });
  }
  symlinkSync(resolve("node_modules"), join(packages, "balsa/node_modules"));

  writeFileSync(join(folder, "program.mjs"), PROGRAM);
  return join(folder, "program.mjs");
}

describe("the client on other runtimes", () => {
  it("is promised for the versions that run here", () => {
    const named = RUNTIMES.map(({ name, version }) => `${name} ${version.replace(/\.\d+$/, "")}`);

    expect(readFileSync("docs/reference/versions.md", "utf8")).toContain(
      `| Bun and Deno, for the client | ${named.join(" and ")} |`,
    );
  });

  it.each([false, true])("appends, tails and works on jobs (TLS: %s)", async (hasTls) => {
    const folder = temporaryFolder();
    const certificates = hasTls ? join(folder, "certs") : undefined;
    if (hasTls) await balsa(["certs", "create", "n1", "--client", "admin", "--dir", certificates]);
    await using cluster = await ProcessCluster.start({ size: 1, certificates });
    const program = programIn(folder);

    const runs = RUNTIMES.map(async (runtime) => {
      const { endpoints, tls } = cluster;
      const argument = JSON.stringify({ endpoints, tls, name: runtime.name.toLowerCase() });
      const env = { HOME: folder, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
      const words = [...runtime.words, program, argument];
      return JSON.parse((await promisify(execFile)(installed(runtime), words, { env })).stdout);
    });

    const expected = { read: ["first", "second"], jobs: [0, 1] };
    expect(await Promise.all(runs)).toEqual([expected, expected]);
  });
});
