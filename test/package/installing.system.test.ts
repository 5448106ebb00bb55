// @module-tag longest
// @module-tag release
import { execFile, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { inspect, promisify, stripVTControlCharacters } from "node:util";
import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { blocksOf, blockWith } from "../manual/pages.ts";
import { addAddresses, copyCheckout } from "../support/checkout.ts";
import { dockerBuild, engineAnswers, localBaseImage } from "../support/container-engine.ts";
import { USER_ENVIRONMENT } from "../support/environment.ts";
import { readmeProgram } from "../support/readme-program.ts";
import { byTier, IS_SECOND_TIER } from "../support/seed.ts";
import { sharedFolder } from "../support/temporary-folder.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const folder = sharedFolder();
const clone = join(folder, "clone");
const QUICKLY = ["--prefer-offline", "--no-audit", "--no-fund"];
/** CI follows the README with the newest npm, and installs from git with Node's own. */
const NPM = process.env["CI"] === "true" ? join(ROOT, ".ci/newest-npm") : "npm";
const hasEngine = await engineAnswers();
/** With these flags, `unshare` makes a network that has only a loopback, which is down. */
const NO_NETWORK = process.getuid?.() === 0 ? ["--net"] : ["--net", "--map-root-user"];
const canUnshare = spawnSync("unshare", [...NO_NETWORK, "true"]).status === 0;

/** The PATH of a user's terminal, without the compiler that `npm test` adds to it. */
const PATH = process.env["PATH"]?.split(":").filter((entry) => !entry.endsWith("/.bin"));
const env = { ...process.env, PATH: PATH?.join(":") };

async function run(cwd: string, program: string, ...words: readonly string[]): Promise<string> {
  // To download, npm may need the user's proxy and certificate authorities.
  const options = { cwd, env: program.endsWith("npm") ? { ...USER_ENVIRONMENT, ...env } : env };
  return (await promisify(execFile)(program, words, options)).stdout;
}

function newFolder(name: string): string {
  mkdirSync(join(folder, name));
  return join(folder, name);
}

/** Starts a cluster of one node with the installed `program`. */
async function startNode(program: string) {
  const [endpoint = "", peer = "", http = ""] = (await freePorts(3)).map((n) => `127.0.0.1:${n}`);
  const cwd = mkdtempSync(join(folder, "node-"));
  const listen = ["--listen-client", endpoint, "--listen-peer", peer, "--listen-http", http];
  const node = spawn(program, ["start", "--data-dir", "log", ...listen], { cwd, stdio: "ignore" });
  const ended = once(node, "exit");
  return {
    endpoint,
    balsa: (...command: readonly string[]) =>
      run(cwd, program, ...command, "--endpoints", endpoint),
    async [Symbol.asyncDispose]() {
      node.kill("SIGTERM");
      await ended;
    },
  };
}

type Node = Awaited<ReturnType<typeof startNode>>;

async function appendAndTail({ balsa }: Node): Promise<string> {
  await balsa("wait", "--for", "leader", "--timeout", "5m");
  await balsa("append", "hello");
  return balsa("tail", "-o", "start", "-e");
}

/** Links the dependencies, to save an install. The test with git checks that tools are fetched. */
function lendDependencies(): void {
  mkdirSync(join(clone, "node_modules"));
  for (const name of readdirSync(join(ROOT, "node_modules"))) {
    const [from, to] = [join(ROOT, "node_modules", name), join(clone, "node_modules", name)];
    // This package is bundled, and npm does not pack links.
    if (name === "reflect-metadata") cpSync(from, to, { recursive: true });
    else symlinkSync(from, to);
  }
}

/** Creates a repository from the current files, with nothing installed or built. */
beforeAll(async () => {
  copyCheckout(clone);
  await run(clone, "git", "init", "--quiet");
  await run(clone, "git", "config", "core.compression", "0");
  // npm packs this commit twice. In tier one it has only the program, which needs no other module.
  await run(clone, "git", "add", ".", ...byTier([":!built", ":!docs", ":!src"], []));
  if (!IS_SECOND_TIER) await run(clone, "git", "add", "built/bin", "built/.npmignore");
  const author = ["-c", "user.name=Test", "-c", "user.email=test@example.org"];
  await run(clone, "git", ...author, "commit", "--no-gpg-sign", "--no-verify", "-qm", "Balsa");
});

let runnersInstalled: Promise<unknown>;

/** This install mostly waits for downloads, so it runs during the first tests. */
beforeAll(() => {
  cpSync(join(ROOT, "test/package/user-suite"), join(folder, "shop"), { recursive: true });
  addAddresses(join(folder, "shop"));
  runnersInstalled = run(join(folder, "shop"), "npm", "ci", "--ignore-scripts", ...QUICKLY);
  runnersInstalled.catch(() => undefined);
});

afterAll(() => Promise.allSettled([runnersInstalled]));

describe("a checkout that is not built", () => {
  it("has a program that reports the missing build", async () => {
    await expect(run(clone, join(clone, "bin/balsa"), "status")).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringContaining("Balsa was not built") as string,
    });
  });
});

describe("a global install from a git URL", () => {
  it("runs a node, appends and tails", async () => {
    const prefix = newFolder("global");
    const global = ["--global", "--install-links", "--prefix", prefix];
    const fromGit = ["--allow-git=all", `git+file://${clone}`];
    await run(folder, "npm", "install", ...QUICKLY, ...global, ...fromGit);
    await using node = await startNode(join(prefix, "bin/balsa"));
    expect(await appendAndTail(node)).toBe("hello\n");
  });
});

describe("a project with the package of a checkout that was not built", () => {
  let project: string;
  let installed: string;
  let packing: { readonly stdout: string; readonly stderr: string };

  beforeAll(async () => {
    lendDependencies();
    project = newFolder("project");
    await writeFile(join(project, "package.json"), "{}");
    const [, ...words] = blockWith("README.md", "npm pack").split("\n")[0]!.split(" ");
    const options = { cwd: project, env: { ...USER_ENVIRONMENT, ...env } };
    packing = await promisify(execFile)(NPM, words.with(-1, clone), options);
    const tarball = packing.stdout.trimEnd().split("\n").at(-1);
    // Together, these two do the work of one install, and show that its lock file is usable.
    await run(project, NPM, "install", ...QUICKLY, "--package-lock-only", `./${tarball}`);
    await run(project, NPM, "ci", ...QUICKLY);
    installed = join(project, "node_modules/balsa");
  });

  it("is packed by the README's command without a list of all files", () => {
    expect(`${packing.stdout}${packing.stderr}`.split("\n").length).toBeLessThan(50);
  });

  describe("and one node", () => {
    let node: Node;

    beforeAll(async () => {
      node = await startNode(join(project, "node_modules/.bin/balsa"));
    });

    afterAll(() => node?.[Symbol.asyncDispose]());

    it("runs a node, appends and tails", async () => {
      expect(await appendAndTail(node)).toBe("hello\n");
    });

    it("runs the README's program", async () => {
      await writeFile(join(project, "hello.mjs"), readmeProgram(node.endpoint));
      expect(await run(project, "node", "hello.mjs")).toMatch(/^\d greeting hello, raft\n$/);
    });

    it.each([
      ["esm", "bundle.mjs"],
      ["cjs", "bundle.cjs"],
    ] as const)(
      "runs it as a bundle of format %s, away from node_modules",
      async (format, name) => {
        const program = readmeProgram(node.endpoint);
        // CommonJS has `await` only in a function.
        const inFunction = program.replace(/\n([^]*)/, "\n(async () => {$1})();");
        const away = newFolder(format);
        const { warnings } = await build({
          stdin: { contents: format === "esm" ? program : inFunction, resolveDir: project },
          bundle: true,
          platform: "node",
          format,
          outfile: join(away, name),
        });
        expect(warnings).toEqual([]);
        expect(await run(away, "node", name)).toMatch(/^\d greeting hello, raft\n$/);
      },
    );
  });

  it("runs a cluster without a Procfile, with its data there, and takes pino's lines", async () => {
    const ports = await freePorts(12);
    const known = [1, 2, 3, 5].flatMap((group) => [1, 2, 3].map((node) => `:7${group}0${node}`));
    const withFreePorts = (text: string) =>
      text.replaceAll(/:7[1235]0[123]/g, (port) => `:${ports[known.indexOf(port)]}`);
    for (const name of ["n1", "n2", "n3"]) {
      const path = join(installed, "cluster", `${name}.yaml`);
      await writeFile(path, withFreePorts(readFileSync(path, "utf8")));
    }

    const blocks = blocksOf("docs/guide/shipping-logs.md");
    const program = blocks.find(({ text }) => text.includes("balsa/pino"))?.text ?? "";
    await writeFile(join(project, "app.mjs"), withFreePorts(program));
    const here = newFolder("some where");
    const balsa = (...words: readonly string[]) =>
      execFileSync(join(installed, "bin", "balsa"), words, { cwd: here, encoding: "utf8" });

    const started = balsa("cluster", "up", "--detach");
    try {
      expect(started).toContain(`export PATH=${join(installed, "bin")}:$PATH`);
      expect(started).toMatch(/^kafka +(127\.0\.0\.1:\d+,?){3}$/m);

      balsa("append", "hello");
      expect(balsa("tail", "-o", "start", "-e")).toBe("hello\n");

      balsa("log", "create", "app");
      await run(project, "node", "app.mjs");
      expect(balsa("tail", "--log", "app", "-e", "-o", "start")).toContain('"msg":"order placed"');
    } finally {
      balsa("cluster", "down");
    }

    expect(readdirSync(join(here, "data")).toSorted()).toEqual([
      ...[".gitignore", "last-run.json", "n1", "n2", "n3", "supervisor.log"],
    ]);
    expect(existsSync(join(installed, "data"))).toBe(false);
  });

  it("has the manual, and no source maps", () => {
    const files = readdirSync(installed, { recursive: true, encoding: "utf8" });
    expect(existsSync(join(clone, "dist/bin/balsa.js.map"))).toBe(true);
    expect(files.filter((name) => name.endsWith(".map"))).toEqual([]);
    expect(files).toContain(join("docs", "guide", "start.md"));
  });

  it("takes less than 23 MB, with the manual", () => {
    const files = readdirSync(installed, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && !entry.parentPath.includes("/.cache/"))
      .map(({ parentPath, name }) => join(parentPath, name));
    const bytes = files.reduce((sum, path) => sum + statSync(path).size, 0);

    expect(bytes).toBeLessThan(23e6);
  });

  it("searches seeds with its workers", async () => {
    const words = ["sim", "search", "--seeds", "1", "--faults", "none", "--duration", "1s"];

    await expect(run(project, join(installed, "bin/balsa"), ...words)).resolves.toBeDefined();
  });

  it("runs the README's program that kills a leader", async () => {
    const { text } = blocksOf("README.md").find((block) => block.text.includes("balsa/testing"))!;
    await writeFile(join(project, "kill.mjs"), text);
    const timeline = await run(project, "env", `TMPDIR=${project}`, "node", "kill.mjs");
    expect(timeline).toMatch(/is killed at append\.committed[^]*Replay it: /);
    expect(timeline).toContain("/project/node_modules/balsa/bin/balsa view --open ");
  });

  it.runIf(canUnshare)("runs a program that opens a folder, offline", async () => {
    const program = `import { open } from "balsa/node";
      await using log = await open("./orders");
      const { offset } = await log.producer().append({ value: "order 1" });
      console.log(await log.read(offset));`;
    await writeFile(join(project, "open.mjs"), program);
    const words = [...NO_NETWORK, "node", "open.mjs"];

    for (const offset of [0, 1]) {
      const { stdout, stderr } = await promisify(execFile)("unshare", words, { cwd: project, env });
      expect(stripVTControlCharacters(stdout).match(/offset: \d+/g)).toEqual([`offset: ${offset}`]);
      expect(stderr).toBe("");
    }
  });

  it("says what to install for balsa/testcontainers", async () => {
    const words = ["--input-type=module", "--eval", 'import "balsa/testcontainers"'];
    await expect(run(project, "node", ...words)).rejects.toThrow(
      "npm install --save-dev testcontainers",
    );
  });

  it.runIf(hasEngine)("has what deploy/Dockerfile needs", async () => {
    for (const path of ["deploy/Dockerfile", "dist/package-lock.json"]) {
      expect(existsSync(join(installed, path)), path).toBe(true);
    }
    // test/containers builds it from the checkout, which runs the same steps and two more.
    if (IS_SECOND_TIER) await dockerBuild(installed, ["--file", "deploy/Dockerfile", "."]);
  });

  describe("and the ordinary suite of a user", () => {
    // Jest's own cache is always empty here, and Babel would take long to read all of Balsa.
    const JEST = "--experimental-vm-modules node_modules/.bin/jest --no-watchman --transform={}";
    const VITEST = "node_modules/.bin/vitest run --globals";
    const PATIENTLY = "--testTimeout=480000";
    let suite: string;

    beforeAll(async () => {
      suite = join(project, "shop");
      await runnersInstalled;
      renameSync(join(folder, "shop"), suite);
    });

    // The tests of the guide below use node:test. The other cases have jsdom and threads, too.
    const REPEATED = [
      ["node:test", "--test shop.test.mjs"],
      ["Jest", `${JEST} ${PATIENTLY}`],
      ["Vitest's threads with jsdom", `${VITEST} ${PATIENTLY} --pool=threads --environment=jsdom`],
    ];

    it.each([
      ...byTier([], REPEATED),
      ["Jest with jsdom and resetModules", `${JEST} ${PATIENTLY} --env=jsdom --resetModules`],
      [
        "Vitest's vmThreads with happy-dom",
        `${VITEST} ${PATIENTLY} --pool=vmThreads --environment=happy-dom`,
      ],
    ])("passes under %s", async (_runner, words) => {
      const ADDRESSES = (await freePorts(3)).map((port) => `127.0.0.1:${port}`).join();
      const options = { cwd: suite, env: { ...env, ADDRESSES, TMPDIR: folder } };
      const { error, printed } = await new Promise<{ error: unknown; printed: string }>((resolve) =>
        execFile("node", words.split(" "), options, (error, stdout, stderr) =>
          resolve({ error, printed: stripVTControlCharacters(stdout + stderr) }),
        ),
      );
      expect(error, printed).toBeNull();
      expect(printed).toMatch(/Tests:? +3 passed|pass 3/);
      expect(printed).not.toMatch(/MaxListenersExceededWarning/);
    });

    it("passes under Jest as CommonJS, with the setup file of the guide", async () => {
      const blocks = blocksOf("docs/guide/testing-your-program.md");
      const setup = blocks.find(({ text }) => text.startsWith("// balsa.setup.cjs\n"));
      await writeFile(join(suite, "balsa.setup.cjs"), setup?.text ?? "");

      const words = `${JEST} ${PATIENTLY} --json --setupFiles ./balsa.setup.cjs`.split(" ");
      const report = await run(suite, "node", ...words, "--testMatch", "<rootDir>/commonjs.cjs");
      expect(JSON.parse(report)).toMatchObject({ numPassedTests: 1 });
    });

    it("lets a program find the schemas and the manifest", async () => {
      const files = ["proto/balsa/log/v1/log.proto", "package.json"];

      for (const file of files) {
        const found = await run(suite, "node", "-p", `require.resolve("balsa/${file}")`);
        expect(readFileSync(found.trim())).toEqual(readFileSync(join(installed, file)));
      }
    });

    it("has the types of each exported module for TypeScript 5 with CommonJS", async () => {
      const manifest = readFileSync(join(installed, "package.json"), "utf8");
      const exported = Object.keys((JSON.parse(manifest) as { exports: object }).exports);
      const paths = exported.filter((path) => !["./proto/*", "./package.json"].includes(path));
      const lines = paths.map((path, at) => `export * as part${at} from "balsa${path.slice(1)}";`);
      await writeFile(join(suite, "parts.ts"), lines.join("\n"));

      const flags = "--noEmit --strict --skipLibCheck --module commonjs --lib es2022 --types node";
      const words = [
        "node_modules/.bin/tsc",
        "--target",
        "es2022",
        ...flags.split(" "),
        "parts.ts",
      ];
      expect(await run(suite, "node", ...words)).toBe("");
    });
  });

  describe("and the tests of the guide", () => {
    const blocks = [
      ...blocksOf("docs/guide/testing-with-processes.md"),
      ...blocksOf("docs/guide/testing-with-containers.md"),
      ...blocksOf("docs/guide/testing-in-simulation.md"),
    ].map(({ text }) => text);
    const typed = ["orders.test.ts", "explained.ts", "shop.test.ts", "containers.test.ts"];
    const vitest = (file: string, ...variables: readonly string[]) =>
      run(
        project,
        "env",
        ...variables,
        "node",
        "node_modules/vitest/vitest.mjs",
        "run",
        "--no-color",
        file,
      );

    beforeAll(async () => {
      for (const name of ["vitest", "testcontainers"]) {
        symlinkSync(join(ROOT, "node_modules", name), join(project, "node_modules", name));
      }
      for (const name of [...typed, "shipping.test.mjs"]) {
        const code = blocks.find((text) => text.startsWith(`// ${name}\n`));
        await writeFile(join(project, name), code ?? "");
      }
    });

    it("has the types that they need", async () => {
      const flags = "--noEmit --strict --skipLibCheck --target esnext --types node".split(" ");
      flags.push("--allowImportingTsExtensions", "calls.ts");
      cpSync(join(ROOT, "test/package/documented-calls.ts"), join(project, "calls.ts"));
      const compiled = run(project, join(ROOT, "node_modules/.bin/tsc"), ...flags, ...typed);
      // The message of the error lacks what the compiler has printed.
      expect(await compiled.catch(inspect)).toBe("");
    });

    it("passes the test on real processes", async () => {
      expect(await vitest("orders.test.ts")).toMatch(/Tests +1 passed/);
    });

    it("explains why the test of the careless shop fails", async () => {
      const failure = await vitest("shop.test.ts").then(
        () => "it has passed",
        (thrown) => inspect(thrown, { maxStringLength: null }),
      );
      const [, replay] = /balsa view --open (\S+balsa-replay-\w+)/.exec(failure) ?? [];
      if (replay !== undefined) rmSync(replay, { recursive: true });
      expect(failure).toContain("expected 2 to be 1");
      expect(failure).toMatch(
        /is killed at append.committed in the log orders: it has committed offset 0/,
      );
      expect(failure).toMatch(/POST \/logs\/orders\/records to n\d gets no answer/);
      expect(failure).toMatch(/Log orders: n\d commits a record at offset 1/);
    });

    it.runIf(hasEngine)("builds the image, and passes the test in containers", async () => {
      const printed = await vitest("containers.test.ts", await localBaseImage());
      expect(printed).toMatch(/Tests +1 passed/);
    });

    it("passes the simulated test without a warning", async () => {
      const printed = await run(project, "node", "--test", "shipping.test.mjs");
      expect(printed).toContain("pass 4");
      expect(printed).not.toContain("BalsaWarning");
    });
  });
});
