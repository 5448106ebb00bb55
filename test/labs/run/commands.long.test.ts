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

const argsOf = (words: string) => ["dist/labs/main.js", ...words.split(" "), "--dir", folder];
const handIn = (name: string, text: string) => writeFileSync(join(folder, `${name}.ts`), text);

function lab(words: string, input = "") {
  const ended = spawnSync(process.execPath, argsOf(words), { input, encoding: "utf8" });
  return { status: ended.status, said: ended.stdout + ended.stderr };
}

it("follows the guide, and keeps the data for the same code only", () => {
  const guide = readFileSync("docs/guide/your-own-cluster.md", "utf8");
  const { status, said } = lab("run", guide.match(/(?<=^> ).*\n/gm)!.join(""));
  expect(status, said).toBe(0);
  expect(said).toContain("raft: OUR solution runs, because you have not started this lab.");
  expect(
    said
      .match(/log: .*/g)!
      .slice(1)
      .map((files) => files.includes(" 0.log")),
  ).toEqual([true, false]);
  expect(said).toContain(`${/(n\d) is killed/.exec(said)![1]} | restores a snapshot`);
  expect(lab("run", "append größer 🪵\nread\n").said).toMatch(/113: .*"goodbye", "größer 🪵"/);
  handIn("log", logSolution("footer"));
  expect(lab("run --unchecked log").said).toMatch(/other code for the lab log[^]*--fresh/);
});

it("loses nothing in kills with other right solutions", () => {
  handIn("raft", solution("ticking"));
  handIn("log", logSolution("manifest"));
  const { status, said } = lab("run --kills 3 --unchecked raft --unchecked log");
  expect(said).toMatch(/All \d+ acknowledged commands survived/);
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
