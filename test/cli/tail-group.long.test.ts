import { spawn, type StdioOptions } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Readable } from "node:stream";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Client, connect } from "../../src/index.ts";
import { eventually } from "../support/until.ts";
import { BALSA } from "./run-balsa.ts";
import { SingleNode } from "./single-node.ts";

const RECORDS = 5000;
const LINE = `${"x".repeat(200)}\n`;

let node: SingleNode;
let client: Client;

beforeAll(async () => {
  node = await SingleNode.start();
  client = await connect(node.address);
  await node.balsa(["append"], { input: LINE.repeat(RECORDS) });
});

afterAll(async () => {
  await client?.close();
  await node?.[Symbol.asyncDispose]();
});

function member(group: string, stdout: "pipe" | number = "pipe") {
  const stdio: StdioOptions = ["ignore", stdout, "inherit"];
  const words = [BALSA, "tail", "--group", group, "--endpoints", node.address];
  const child = spawn(process.execPath, words, { stdio });
  return { child, exited: once(child, "exit"), pipe: child.stdout as Readable };
}

async function positionOf(name: string): Promise<number> {
  const { groups } = await client.admin.names();
  return groups.find((group) => group.name === name)?.nextOffset ?? 0;
}

describe("balsa tail --group", () => {
  it.each([
    ["SIGTERM", 143],
    ["SIGINT", 130],
  ] as const)("commits exactly what a full pipe has taken, on %s", async (signal, code) => {
    const { child, exited, pipe } = member(signal);
    // With this listener, Node neither reads the pipe nor drops its data when the child exits.
    pipe.on("readable", () => {});
    await eventually("the pipe is full", async () => (await positionOf(signal)) > 0);
    child.kill(signal);
    expect(await exited).toEqual([code, null]);
    const position = await positionOf(signal);
    expect(position).toBeLessThan(RECORDS);
    expect((await text(pipe)).length).toBe(position * LINE.length);
  });

  it("commits exactly what is in a file, on a signal", async () => {
    const path = join(node.directory, "out");
    const file = openSync(path, "w");
    const { child, exited } = member("file", file);
    closeSync(file);
    await eventually("it prints", () => statSync(path).size > 0);
    child.kill("SIGTERM");
    await exited;
    expect(readFileSync(path).length).toBe((await positionOf("file")) * LINE.length);
  });

  it("commits what it has written, and no more, when the reader goes away", async () => {
    const { exited, pipe } = member("gone");
    await once(pipe, "readable");
    const taken = Math.floor(pipe.readableLength / LINE.length);
    pipe.destroy();
    expect(await exited).toEqual([0, null]);
    const position = await positionOf("gone");
    expect(position).toBeGreaterThanOrEqual(taken);
    expect(position).toBeLessThan(RECORDS);
  });

  it("prints only records with --key-prefix, as a tail without a group does", async () => {
    for (const key of ["in/1", "out/1", "in/2"]) await node.balsa(["append", "-k", key, key]);
    for (const more of [["--group", "prefix"], []]) {
      const { stdout } = await node.balsa(["tail", "--key-prefix", "in/", "-n", "2", ...more]);
      expect(stdout.toString()).toBe("in/1\nin/2\n");
    }
  });

  it("says how many offsets it skipped, although no record follows", async () => {
    await client.admin.seekGroup("late", { offset: 10 }, { create: true });
    const { logStartOffset } = await client.admin.trim(
      (await client.admin.triggerSnapshot()).offset,
    );
    for (const from of [
      ["--group", "late"],
      ["-o", "10"],
    ]) {
      const tail = node.run(["tail", ...from, "--on-trimmed", "skip-to-start"]);
      await tail.says(`skipped ${logStartOffset - 10} offsets`).finally(() => tail.child.kill());
      await tail.finished;
    }
  });
});
