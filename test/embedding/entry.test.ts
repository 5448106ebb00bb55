import { execFileSync } from "node:child_process";
import { globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { blocksOf } from "../manual/pages.ts";
import { modulesIn } from "../support/bundled-modules.ts";
import { sharedFolder } from "../support/temporary-folder.ts";

const folder = sharedFolder();

// A debugger is told of every script that the process has loaded, by `import` or by `require`.
const SHORT_RUN = `
  import { Session } from "node:inspector";
  import * as node from "balsa/node";

  const log = await node.open(process.argv[1], { config: { "log.segment.bytes": "1MiB" } });
  await log.producer({ codec: node.codecs.json() }).append({ value: 1 });
  const refusal = await log.logs.describe("absent").catch((error) => error);
  await log.close();

  const scripts = [];
  const session = new Session();
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => scripts.push(params.url));
  session.post("Debugger.enable");
  session.disconnect();

  const { codecs, LogError } = await import("balsa");
  const { NotAppliedError } = await import("balsa/testing");
  const same = {
    codecs: node.codecs === codecs,
    LogError: node.LogError === LogError && refusal instanceof LogError,
    NotAppliedError: node.NotAppliedError === NotAppliedError,
  };
  console.log(JSON.stringify({ scripts, same }));`;

describe("A short run of open()", () => {
  let run: { scripts: string[]; same: Record<string, boolean> };

  beforeAll(() => {
    const words = ["--input-type=module", "-e", SHORT_RUN, join(folder, "short")];
    run = JSON.parse(String(execFileSync(process.execPath, words))) as typeof run;
  });

  it("loads no package but lru-cache, and protobufjs with its parts", () => {
    const packages = run.scripts.flatMap((url) => /.*node_modules\/([^/]+)/.exec(url)?.[1] ?? []);

    expect(new Set(packages)).toEqual(new Set(["lru-cache", "protobufjs", "long"]));
  });

  it("loads few files of Balsa, and nothing for HTTP", () => {
    const own = run.scripts.filter((url) => /^file:(?!.*node_modules).*\/dist\//.test(url));

    expect(own.length).toBeLessThan(50);
    expect(run.scripts.filter((url) => url.startsWith("node:http"))).toEqual([]);
  });

  it("shares its classes and codecs with the other entries", () => {
    expect(run.same).toEqual({ codecs: true, LogError: true, NotAppliedError: true });
  });
});

describe("The bundle of balsa", () => {
  it("exports what the source does", async () => {
    const bundle = createRequire(import.meta.url)("balsa") as object;
    const source = await import("../../src/index.ts");

    expect(Object.keys(bundle).toSorted()).toEqual(Object.keys(source).toSorted());
  });

  it("keeps the names of its errors", () => {
    const bundle = createRequire(import.meta.url)("balsa") as Record<string, { name: string }>;
    const names = ["LogError", "GiveUp", "RetryLater"];

    expect(names.map((name) => bundle[name]?.name)).toEqual(names);
  });

  it("has no second copy of a module in another entry", () => {
    const files = globSync("dist/lib/{chunk-*,client,node,pino,port*,processes-*,test*}.js");
    const modules = files.flatMap(modulesIn);

    expect(modules).toContain("src/client/queues/job-verdicts.ts");
    expect(modules.toSorted()).toEqual([...new Set(modules)].toSorted());
  });
});

describe("The bundle of balsa/node", () => {
  it("defines the globals that Jest lacks before it loads anything else", () => {
    const text = readFileSync(createRequire(import.meta.url).resolve("balsa/node"), "utf8");
    expect(/^import .*/m.exec(text)?.[0]).toContain("missing-globals");
  });

  it("serves a program that is bundled as the reference says", () => {
    const recipe = blocksOf("docs/reference/open.md").find(({ text }) => /^esbuild /.test(text));
    const [, ...words] = recipe!.text.trim().split(" ");
    mkdirSync(join(folder, "node_modules"));
    symlinkSync(resolve("."), join(folder, "node_modules/balsa"));
    const program = `import { open } from "balsa/node";
      const log = await open("orders");
      console.log(JSON.stringify((await log.producer().append("x")).offset));
      await log.close();`;
    writeFileSync(join(folder, "app.js"), program);

    execFileSync(resolve("node_modules/.bin/esbuild"), words, { cwd: folder, stdio: "pipe" });
    const output = execFileSync(process.execPath, ["app.bundle.mjs"], { cwd: folder });

    expect(String(output)).toBe("0\n");
  });
});
