import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { blockingFileCalls } from "./support/tidy/blocking.ts";
import { importCycles } from "./support/tidy/cycles.ts";
import {
  absentBeginnings,
  absentPages,
  brokenLinks,
  namedButAbsent,
  unnamedFolders,
} from "./support/tidy/docs.ts";
import { describeFault, type Fault } from "./support/tidy/fault.ts";
import { layerFaults } from "./support/tidy/layers.ts";
import { longLines, packedLiterals } from "./support/tidy/sizes.ts";
import { readTop, readTree, type SourceFile } from "./support/tidy/source-file.ts";
import { foldersWithoutShortTest, narrowedTests, testsInSource } from "./support/tidy/tests.ts";
import { bannedWords } from "./support/tidy/words.ts";

const ROOT = join(import.meta.dirname, "..");

const src = readTree(ROOT, "src").filter(({ path }) => path.endsWith(".ts"));
const tests = readTree(ROOT, "test").filter(({ path }) => path.endsWith(".ts"));
const scripts = readTree(ROOT, "scripts");
const folders = ["docs", "proto", "cluster", ".ci"].flatMap((folder) => readTree(ROOT, folder));
const top = readTop(ROOT).filter(({ path }) => path !== "package-lock.json");
const everything = [...src, ...tests, ...scripts, ...folders, ...top];
const markdown = everything.filter(({ path }) => path.endsWith(".md"));
const typeScript = everything.filter(({ path }) => path.endsWith(".ts"));
const architecture = markdown.find(({ path }) => path === "docs/internals/architecture.md");

const exists = (path: string): boolean => existsSync(`${ROOT}/${path}`);

function file(path: string, ...lines: readonly string[]): SourceFile {
  return { path, text: `${lines.join("\n")}\n` };
}

function expectNone(faults: readonly Fault[]): void {
  expect(faults.map(describeFault)).toEqual([]);
}

function expectOne(faults: readonly Fault[], sentence: string): void {
  expect(faults.map(describeFault)).toEqual([sentence]);
}

describe("imports", () => {
  it("follow the table of layers", () => expectNone(layerFaults(src)));

  it.each(["folders", "files", "the subfolders of the replica", "features"] as const)(
    "make no cycle between %s",
    (parts) => expectNone(importCycles(src, parts)),
  );

  it("give the stored name of partition 0 only to the code that writes files and messages", () => {
    const users = src.filter(({ text }) => /\bstoredName\b[^;]*\/stored-name\.ts"/.test(text));
    expect(users.map(({ path }) => path).sort()).toEqual([
      "src/client/connection/calls.ts",
      "src/client/connection/log-binding.ts",
      "src/client/queues/dead-letters.ts",
      "src/common/redrive-names.ts",
      "src/node/named-logs/initial-identity.ts",
      "src/service/group-sources.ts",
      "src/service/logs.ts",
      "src/service/metrics-text.ts",
      "src/statemachine/catalogue.ts",
      "src/storage/backup/backup-folder.ts",
    ]);
  });

  it("are caught when the core imports storage", () => {
    const planted = file("src/raft/raft.ts", "", 'import { Wal } from "../storage/wal.ts";');
    expectOne(layerFaults([planted]), "src/raft/raft.ts:2 raft may not import storage");
  });

  it("are caught when the replica imports a feature, or a feature the node", () => {
    const planted = [
      file("src/replica/a.ts", 'import type { Queues } from "../features/queues/queues.ts";'),
      file("src/features/b.ts", 'import type { LocalLog } from "../node/local-log.ts";'),
    ];
    expect(layerFaults(planted).map(describeFault)).toEqual([
      "src/replica/a.ts:1 replica may not import features",
      "src/features/b.ts:1 features may not import node",
    ]);
  });

  it("are caught when they span lines, are dynamic, or re-export", () => {
    const planted = file(
      "src/client/client.ts",
      "import {",
      "  Raft,",
      '} from "../raft/index.ts";',
      'export * from "../storage/types.ts";',
      'const node = await import("../node/node.ts");',
    );
    expect(layerFaults([planted]).map(describeFault)).toEqual([
      "src/client/client.ts:1 client may not import raft",
      "src/client/client.ts:4 client may not import storage",
      "src/client/client.ts:5 client may not import node",
    ]);
  });

  it("are caught when they import a value where only types are allowed", () => {
    const types = file("src/storage/a.ts", 'import type { EntryId } from "../raft/index.ts";');
    const value = file("src/storage/b.ts", 'import { Raft } from "../raft/index.ts";');
    expectOne(
      layerFaults([types, value]),
      "src/storage/b.ts:1 storage may import only types from raft",
    );
  });

  it("are caught when they pass the index of the core", () => {
    const planted = file("src/node/a.ts", 'import { Raft } from "../raft/raft.ts";');
    const sentence = "src/node/a.ts:1 the core is imported through src/raft/index.ts";
    expectOne(layerFaults([planted]), sentence);
  });

  it("are caught for an unknown folder or package, or an adapter in the simulator", () => {
    const faults = layerFaults([
      file("src/utils/all.ts", 'import { x } from "../common/assert.ts";'),
      file("src/storage/log.ts", 'import pino from "pino";'),
      file("src/testing/sim/a.ts", 'import { n } from "../../storage/system/file-system.ts";'),
      file("src/wire/a.ts", 'import { t } from "../../test/support/a.ts";'),
    ]);
    expect(faults.map(describeFault)).toEqual([
      "src/utils/all.ts:1 src/utils is not in the table of layers",
      "src/storage/log.ts:1 storage may not import the package pino",
      "src/testing/sim/a.ts:1 the simulator replaces src/storage/system/file-system.ts",
      "src/wire/a.ts:1 src/ may not import test/support/a.ts",
    ]);
  });

  it("are caught when they form a cycle, including type imports", () => {
    const between = [
      file("src/raft/a.ts", 'import type { B } from "../storage/b.ts";'),
      file("src/storage/b.ts", 'import type { C } from "../wire/c.ts";'),
      file("src/wire/c.ts", 'import type { A } from "../raft/a.ts";'),
    ];
    const cycle = "src/raft -> src/storage -> src/wire -> src/raft";
    expectOne(importCycles(between, "folders"), `src/raft:1 import cycle ${cycle}`);
    const within = [
      file("src/raft/a.ts", 'import { b } from "./b.ts";'),
      file("src/raft/b.ts", 'import { a } from "./a.ts";'),
    ];
    expectNone(importCycles(within, "folders"));
    const files = "src/raft/a.ts -> src/raft/b.ts -> src/raft/a.ts";
    expectOne(importCycles(within, "files"), `src/raft/a.ts:1 import cycle ${files}`);
  });

  it("are caught when two features of the replica import each other", () => {
    const [holds, queues] = ["src/features/holds", "src/features/queues"];
    const planted = [
      file(`${holds}/a.ts`, 'import { b } from "../queues/b.ts";'),
      file(`${queues}/c.ts`, 'import type { D } from "../holds/d.ts";'),
    ];
    expectOne(
      importCycles(planted, "features"),
      `${holds}:1 import cycle ${holds} -> ${queues} -> ${holds}`,
    );
  });
});

describe("sizes", () => {
  it("stay below 100 columns per line", () => expectNone(longLines(typeScript)));

  it("are not kept down by packing several fields into a line", () => {
    expectNone(packedLiterals(src));
    expectOne(
      packedLiterals([file("a.ts", "const a = { ...{ b, c }, d };")]),
      "a.ts:1 a literal is packed to save lines; spell it out",
    );
    expectNone(packedLiterals([file("a.ts", "const a = { ...(b && { c }), ...d };")]));
  });

  it("are caught in a line of 101 columns", () => {
    expectOne(longLines([file("a.ts", `// ${"x".repeat(98)}`)]), "a.ts:1 101 columns; at most 100");
  });
});

describe("words", () => {
  it("do not occur if they are banned", () => {
    const shipped = ["bin", "deploy", ".github"].flatMap((folder) => readTree(ROOT, folder));
    const programs = [...readTree(ROOT, "src"), ...readTree(ROOT, "test")].filter(({ path }) =>
      /\.([cm]js|tsx)$/.test(path),
    );
    expectNone(bannedWords([...everything, ...shipped, ...programs]));
  });

  it.each(["npx balsa view", "`npx -y balsa@latest`", "pnpm dlx balsa", "npm install -g balsa"])(
    "are caught when they ask a registry for Balsa: %s",
    (line) =>
      expectOne(
        bannedWords([file("a.md", "npm install balsa-0.4.0.tgz", line)]),
        "a.md:2 this can fetch a stranger's package named balsa; name the file or the program",
      ),
  );

  it.each([
    ["work that is left open belongs in an issue", "// TODO: later"],
    ["a path of somebody's machine", "cd /home/user/balsa"],
    [
      "a registry's host: where packages come from is the user's choice",
      "https://registry.npm.example/",
    ],
    ["the word for this is maintenance", "// The upkeep runs later."],
    ["a segment is sealed; a payload is encrypted", "cipher.sealName(name);"],
    ["the word for this is corrupt", "const damagedEntries = [];"],
    [
      "a flag of V8 that changes in a running process can lose data; give it at the start",
      'v8.setFlagsFromString("--no-opt");',
    ],
    ["white space at the end of the line", "const a = 1; "],
  ])("are caught: %s", (sentence, line) => {
    expectOne(bannedWords([file("a.ts", "", line)]), `a.ts:2 ${sentence}`);
  });
});

describe("file calls that block", () => {
  it("do not occur in a running node", () => expectNone(blockingFileCalls(src)));

  it("are caught in the storage, and allowed in a command", () => {
    const call = "const bytes = fs.writevSync(fd, chunks, position);";
    const planted = file("src/storage/system/file-system.ts", "", call);
    const sentence = "src/storage/system/file-system.ts:2 writevSync stops a node whose disk hangs";
    expectOne(blockingFileCalls([planted, file("src/cli/version.ts", call)]), sentence);
  });
});

describe("tests", () => {
  it("do not live in src/", () => expectNone(testsInSource(everything)));

  it("all run", () => expectNone(narrowedTests(tests)));

  it("cover every folder of src/, even without the long ones", () => {
    expectNone(foldersWithoutShortTest(src, tests));
  });

  it("are caught in src/", () => {
    const planted = file("src/raft/raft.test.ts", "it();");
    const sentence = "src/raft/raft.test.ts:1 a test in src/; move it below test/";
    expectOne(testsInSource([planted]), sentence);
  });

  it("are caught when only a long one covers a folder", () => {
    const sources = [file("src/raft/a.ts"), file("src/testing/sim/disk/b.ts")];
    const short = file("test/raft/a.test.ts", 'import { a } from "../../src/raft/a.ts";');
    const long = file(
      "test/b.long.test.ts",
      'import { b } from "../../src/testing/sim/disk/b.ts";',
    );
    expectOne(
      foldersWithoutShortTest(sources, [short, long]),
      "src/testing/sim/disk:1 no short test imports anything from here",
    );
  });

  it("are caught when one is skipped or is the only one to run", () => {
    const planted = ["it." + "only", "describe." + "skip", "test." + "todo"];
    const faults = narrowedTests([file("test/a.test.ts", ...planted.map((call) => `${call}(1)`))]);
    expect(faults.map(describeFault)).toEqual([
      "test/a.test.ts:1 a test with .only",
      "test/a.test.ts:2 a test with .skip",
      "test/a.test.ts:3 a test with .todo",
    ]);
  });
});

describe("docs", () => {
  it("link only to targets that exist", () => expectNone(brokenLinks(markdown, exists)));

  it("are all in the index", () => {
    const index = markdown.find(({ path }) => path === "docs/README.md")?.text ?? "";
    const pages = markdown.flatMap(
      ({ path }) => /^docs\/((?:guide|reference|internals)\/.*)/.exec(path)?.[1] ?? [],
    );
    expect(pages.filter((page) => !index.includes(`](${page})`))).toEqual([]);
  });

  it("name only paths that exist", () => expectNone(namedButAbsent(markdown, exists)));

  it("begin each step of a path at a function that its file defines", () => {
    expectNone(absentBeginnings(markdown, src));
  });

  it("are caught when a step begins at a function that its file only calls", () => {
    const page = file(
      "docs/a.md",
      "| file | begin at | step |",
      "|---|---|---|",
      "| `src/a.ts` | `start`, `#join` | starts |",
      "",
      "| `src/a.ts` | `other` | is in another table |",
    );
    const source = file("src/a.ts", "class A {", "  static async start() {", "    a.#join();");

    expectOne(absentBeginnings([page], [source]), "docs/a.md:3 src/a.ts does not define #join");
  });

  it("exist wherever the code names them", () => {
    const naming = [...src, ...scripts, ...folders, ...readTree(ROOT, "deploy")];
    expectNone(absentPages(naming, exists));
    const stale = file("src/a.ts", "// See docs/guide/gone.md.");
    expectOne(absentPages([stale], exists), "src/a.ts:1 docs/guide/gone.md is not there");
  });

  it("name every folder of src on the architecture page", () => {
    expect(architecture).toBeDefined();
    if (architecture !== undefined) expectNone(unnamedFolders(architecture, src));
  });

  it("are caught with a dead link or a dead anchor", () => {
    const faults = brokenLinks(
      [
        file("docs/a.md", "# A heading, here", "[b](b.md) [c](../src/c.ts) [web](https://x.y/)"),
        file("docs/d.md", "[a](a.md#a-heading-here) [a](a.md#gone)", "```", "[x](y)", "```"),
      ],
      () => false,
    );
    expect(faults.map(describeFault)).toEqual([
      "docs/a.md:2 a link to docs/b.md, which is not there",
      "docs/a.md:2 a link to src/c.ts, which is not there",
      "docs/d.md:1 docs/a.md has no heading #gone",
    ]);
  });

  it("are caught when they name what is gone or miss a new folder", () => {
    const page = file("docs/a.md", "`src/raft/raft.ts`, then all of `src/wire/`, `npm test`");
    expectOne(
      namedButAbsent([page], (path) => path === "src/wire/"),
      "docs/a.md:1 src/raft/raft.ts is not there",
    );
    const sources = [file("src/index.ts"), file("src/wire/deep/x.ts"), file("src/new/x.ts")];
    expectOne(unnamedFolders(page, sources), "docs/a.md:1 src/new is not named");
  });
});
