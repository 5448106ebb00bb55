// @module-tag longest
// @module-tag release-only
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { eventually } from "../../support/until.ts";
import { solution as logSolution } from "../log/mistakes.ts";
import { solution } from "../raft/mistakes.ts";

let folder = "";

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "balsa own cluster-"));
  return () => rmSync(folder, { recursive: true });
});

const argsOf = (words: string) => ["src/labs/main.ts", ...words.split(" "), "--dir", folder];
const handIn = (name: string, text: string) => writeFileSync(join(folder, `${name}.ts`), text);

function lab(words: string, input = "") {
  const ended = spawnSync(process.execPath, argsOf(words), { input, encoding: "utf8" });
  return { status: ended.status, said: ended.stdout + ended.stderr };
}

it("follows the guide, and keeps the data after an edit", () => {
  handIn("log", logSolution("plain"));
  const guide = readFileSync("docs/guide/your-own-cluster.md", "utf8");

  const { status, said } = lab("run --unchecked log", guide.match(/(?<=^> ).*\n/gm)!.join(""));
  expect(status, said).toBe(0);
  expect(said).toContain("raft: OUR solution runs, because you have not started this lab.");
  expect(
    said
      .match(/log: .*/g)!
      .slice(1)
      .map((files) => files.includes(" 0.log")),
  ).toEqual([true, false]);

  expect(said).toContain(`${/(n\d) is killed/.exec(said)![1]} | restores a snapshot`);
  const isolated = /(n\d) is isolated/.exec(said)![1];
  expect(said).toMatch(new RegExp(`${isolated} .* isolated\n(n.*\n)*> heal`));
  expect(said.split("> propose")[1]).not.toContain(`${isolated} has acknowledged`);
  expect(said.split("> heal")[1]).toContain(`${isolated} is back`);

  const prints = { "this.disk = disk;": "this.disk = disk; console.log('my line');" };
  handIn("log", logSolution("plain", prints));
  const next = lab("run --unchecked log", "append größer 🪵\nread\n");
  expect(next.said).toMatch(/113: .*"goodbye", "größer 🪵"/);
  const output = readFileSync(join(folder, "own-cluster/data/n1/output/node.ndjson"), "utf8");
  expect(output).toContain("my line");
});

it("gives no credit for kills in which our solutions stood in", () => {
  handIn("raft", "export function createNode( {");
  const { status, said } = lab("run --kills 1");
  expect(said).toContain("three nodes, with OUR raft on OUR log.\nYour raft did NOT run");
  expect(status).toBe(1);
});

it("loses nothing in kills with other right solutions", () => {
  handIn("raft", solution("ticking"));
  handIn("log", logSolution("manifest"));
  const { status, said } = lab("run --kills 3 --unchecked raft --unchecked log");
  expect(said).toMatch(/All \d+ acknowledged commands survived .* YOUR raft on YOUR log\.\n/);
  expect(status).toBe(0);
});

it("reports the loss of a Raft that forgets its log", () => {
  handIn("raft", solution("plain", { "saved?.log ?? []": "[]" }));
  const { status, said } = lab("run --kills 6 --unchecked raft");
  expect(said).toMatch(/n\d has LOST \d+ of \d+ acknowledged commands/);
  expect(status).toBe(1);
});

it("names the line at which an unfinished solution throws", () => {
  lab("start raft");
  const { status, said } = lab("run --unchecked raft");
  expect(said).toMatch(/fails: not written yet \(raft\.ts:\d+\)/);
  expect(status).toBe(1);
});

it("says why ours stand in, refuses a second run, and leaves no node after a kill", async () => {
  lab("start raft");
  handIn("log", "export function openLog( {");
  const child = spawn(process.execPath, argsOf("run"));
  onTestFinished(() => void child.kill());
  let said = "";
  child.stdout.on("data", (text) => (said += text));
  await eventually("the prompt", () => /Type a command/.exec(said)?.[0]);
  expect(said).toMatch(/does not pass the part elections yet[^]*does not compile:\s+log\.ts:1/);
  expect(lab("run").said).toContain(`is in use by process ${child.pid}`);
  const ports = readFileSync(join(folder, "own-cluster/Procfile"), "utf8").match(/(?<=\.1:)\d+/g)!;
  const sockets = [...new Set(ports)].map((port) => connect(Number(port), "127.0.0.1").resume());
  await Promise.all(sockets.map((socket) => new Promise((done) => socket.on("connect", done))));
  child.kill("SIGKILL");
  await Promise.all(
    sockets.map((one) => new Promise((done) => one.on("error", done).on("close", done))),
  );
});
