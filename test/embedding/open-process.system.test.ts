import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync } from "node:fs";
import { text } from "node:stream/consumers";
import { beforeEach, describe, expect, it } from "vitest";
import { open } from "../../src/embedding/open.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const isLinux = process.platform === "linux";

let root: string;
beforeEach(() => {
  root = temporaryFolder();
});

/** Runs a program until it ends by itself. Its stderr is a file descriptor or a closed pipe. */
async function run(body: string, stderr: number | "pipe" | "inherit" = "inherit") {
  const program = `import fs from "node:fs"; import { open } from "balsa/node";
    const root = ${JSON.stringify(root)}; ${body}`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program], {
    stdio: ["ignore", "pipe", stderr],
    timeout: 100_000,
  });
  child.stderr?.destroy();

  const [printed, [status]] = await Promise.all([text(child.stdout!), once(child, "exit")]);
  return { printed: printed.trim(), status };
}

describe("The process of a program that calls open()", () => {
  it("is held by nothing once its appends and gets are answered", async () => {
    const ended =
      await run(`const log = await open(root, { settings: { cleanupPolicy: "compact" } });
      await log.producer({ name: "job" }).append({ key: "k", value: "a" });
      await log.producer().append({ key: "k", value: "b" });
      const values = log.view();
      for (let i = 0; i < 5; i++) await values.get("k");
      await new Promise(setImmediate);
      console.log(process.getActiveResourcesInfo().filter((kind) => kind === "Timeout"));`);

    expect(ended).toEqual({ printed: "[]", status: 0 });
  });

  it("lives until the appends that it does not await are durable", async () => {
    const ended = await run(`const log = await open(root);
      const [quick, lingering] = [log.producer(), log.producer({ lingerMs: 50 })];
      await quick.append({ value: "a" });
      quick.append({ value: "b" })
        .then(() => lingering.append({ value: "c" }))
        .then(() => lingering.append({ value: "d" }))
        .then(({ offset }) => console.log(offset));`);

    await using log = await open(root);
    expect(ended).toEqual({ printed: "3", status: 0 });
    expect(await log.offsets()).toMatchObject({ highWatermark: 4 });
  });

  it("is not taken for one with fake timers if it blocks its thread", async () => {
    const ended = await run(`import { checkTimers } from "./src/server/real-timers.ts";
      const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
      // Node.js runs all timers of one duration together, and this one is overdue first.
      setTimeout(() => {}, 500);
      block();
      const checked = checkTimers("open()");
      block();
      await checked;
      console.log("accepted");`);

    expect(ended).toEqual({ printed: "accepted", status: 0 });
  });

  it("can capture the warnings of a node in a worker", async () => {
    const ended = await run(`import { Worker } from "node:worker_threads";
      const program = \`import("\${import.meta.resolve("balsa/node")}").then(({ open }) =>
        open("\${root}", { settings: { compactionStrategy: "merge" } }))\`;
      const worker = new Worker(program, { eval: true, execArgv: [], stderr: true });
      worker.stderr.pipe(process.stdout);`);

    expect(ended.printed).toMatch(/^balsa: .*strategy/);
  });

  it("has one listener for its end, however many folders wait for that", async () => {
    const ended = await run(`import { onScriptEnd } from "./src/server/script-end.ts";
      const cancels = ["a", "b", "c"].map((name) => onScriptEnd(() => console.log(name)));
      cancels[1]();
      console.log(process.listenerCount("beforeExit"));`);

    expect(ended).toEqual({ printed: "1\na\nc", status: 0 });
  });

  describe.each(["a closed pipe", ...(existsSync("/dev/full") ? ["a full disk"] : [])])(
    "whose stderr is %s",
    (kind) => {
      const NOTED = '{ settings: { compactionStrategy: "merge" } }';
      const FAIL_JOB = `async (log) => {
        await log.producer().append({ value: "job" });
        const warned = new AbortController();
        process.once("warning", () => warned.abort());
        const fail = () => Promise.reject(new Error("bad " + i));
        await log.queue("q" + i).work(fail, { signal: warned.signal });
      }`;

      it.each([
        ["the node", `await (await open(root + "/" + i, ${NOTED})).close();`],
        ["the client", `await using(root, ${FAIL_JOB});`],
        ["a node in a worker, if it handles the error", `await inWorker(root + "/" + i);`],
      ])("outlives the warnings of %s", async (_, warn) => {
        const stderr = kind === "a full disk" ? openSync("/dev/full", "w") : "pipe";

        const ended = await run(
          `import { Worker } from "node:worker_threads";
          const using = (path, use) => open(path).then((log) => use(log).then(() => log.close()));
          const entry = import.meta.resolve("balsa/node");
          const inWorker = (path) => new Promise((resolve) => new Worker(
            \`import("\${entry}").then(({ open }) => open("\${path}", ${NOTED}))\`,
            { eval: true, execArgv: [] },
          ).on("online", () => process.stderr.on("error", () => {})).on("exit", resolve));
          for (let i = 0; i < 2; i++) { ${warn} }
          console.log("alive");`,
          stderr,
        );
        if (stderr !== "pipe") closeSync(stderr);

        expect(ended).toEqual({ printed: "alive", status: 0 });
      });
    },
  );

  it.runIf(isLinux)("keeps no descriptor after a failed write, whichever write it is", async () => {
    const ended = await run(`const { write, writev } = fs;
      let left = Infinity;
      const failing = (real) => (fd, ...rest) =>
        --left < 0 ? setImmediate(rest.at(-1), Object.assign(new Error("EIO"), { code: "EIO" }))
          : real(fd, ...rest);
      Object.assign(fs, { write: failing(write), writev: failing(writev) });
      const target = (fd) => {
        try { return fs.readlinkSync("/proc/self/fd/" + fd); } catch { return ""; }
      };

      for (let writes = 0; left <= 0 || writes === 0; writes += 13) {
        left = writes;
        let log;
        try {
          log = await open(root + "/" + writes, { settings: { segmentBytes: 65536 } });
          await log.logs.create("named");
          for (const one of [log, log.log("named")]) {
            for (let i = 0; i < 2; i++) await one.producer().append({ value: "x".repeat(40000) });
            for await (const _ of one.tail({ from: "start", to: "end" }));
          }
        } catch (error) {
          if (left >= 0) throw error;
        }
        await log?.close().catch(() => {});
      }
      const targets = () => fs.readdirSync("/proc/self/fd").map(target);
      process.on("exit", () => console.log(targets().filter((to) => to.startsWith(root))));`);

    expect(ended).toEqual({ printed: "[]", status: 0 });
  });
});
