import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { stagedIn } from "../support/git.ts";
import { SingleNode } from "./single-node.ts";

it("lets git stage no backup, restore, key or token, and the backups still work", async () => {
  await using node = await SingleNode.start();
  const run = async (line: string) => {
    const finished = await node.balsa(line.split(" "), { cwd: node.directory });
    expect({ line, ...finished }).toMatchObject({ code: 0 });
  };

  await run("certs token ci");
  await run("certs create n1 --client admin");
  for (const value of ["first", "second"]) {
    await run(`append ${value}`);
    await run("backup create backups");
  }
  await run("backup prune backups --keep 1");
  await run("backup verify backups");
  await run("restore backups --data-dir restored");
  expect(stagedIn(node.directory)).toEqual(["certs/admin.crt", "certs/ca.crt", "certs/n1.crt"]);

  // This is what `rm -r backups/*` leaves.
  const folder = join(node.directory, "backups");
  const visible = readdirSync(folder).filter((name) => !name.startsWith("."));
  for (const name of visible) rmSync(join(folder, name), { recursive: true });
  await run("backup create backups");
});
