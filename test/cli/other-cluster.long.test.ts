import { rmSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { connect, LogError } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { LONG_RETRY, withinSomeLimit } from "../support/until.ts";
import { balsa } from "./run-balsa.ts";
import { SingleNode } from "./single-node.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

describe("a follower whose leader's address leads to another cluster", () => {
  it("lets no command change or read that cluster", async () => {
    await using local = await SingleNode.start();
    await local.balsa(["append", "b1", "b2"]);
    await using remote = await startFakeCluster(2);
    await balsa(["append", "a1", "a2", "--endpoints", remote.addressOf("n1")]);

    const follower = remote.node("n2");
    follower.copyLog(remote.node("n1"));
    follower.commitAll();
    follower.addresses.set("n1", local.address);
    const hint = new LogError("NOT_LEADER", "the leader is n1", { leader: local.address });
    follower.maintenance.trim = () => Promise.reject(hint);

    for (const words of [
      ["append", "a3"],
      ["segments", "trim", "--before-offset", "2", "--yes"],
      ["tail", "-o", "start", "-e", "--from-node", "n1"],
    ]) {
      await withinSomeLimit(
        (limitMs) => {
          const flags = ["--endpoints", remote.addressOf("n2"), "--timeout", `${5 * limitMs}ms`];
          return balsa([...words, ...flags]);
        },
        ({ code, stdout, stderr }) => {
          expect(stderr, words.join(" ")).toContain(`another cluster answers at ${local.address}`);
          expect([code, stdout.toString()]).toEqual([2, ""]);
        },
      );
    }

    const { stdout } = await local.balsa(["tail", "-o", "start", "-e"]);
    expect(stdout.toString()).toBe("b1\nb2\n");
  });
});

describe("programs that outlive a restore", () => {
  it("exit with one error, and leave no gap in the new cluster", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    const first = await cluster.up();
    const words = ["append", "--producer", "imp", "--sequence", "0", "--print-acks"];
    const importing = cluster.start(...words);
    importing.child.stdin?.write("1\n2\n3\n");
    await importing.says("2\t");
    expect((await cluster.balsa(["backup", "create", "store"])).code).toBe(0);
    importing.child.stdin?.write("4\n5\n6\n");
    await importing.says("5\t");
    await using client = await connect({ endpoints: cluster.file().endpoints, retry: LONG_RETRY });
    const group = client.group("g", { autoCommit: false });
    const records = group[Symbol.asyncIterator]();
    for (let offset = 0; offset < 6; offset++) await records.next();
    const waiting = records.next().catch((thrown: unknown) => thrown);

    first.child.kill("SIGINT");
    await first.finished;
    rmSync(cluster.path("data"), { recursive: true });
    const restore = ["restore", "store", "--data-dir", "data", "--nodes", "n1"];
    expect((await cluster.balsa(restore)).code).toBe(0);
    await cluster.up();

    const gone = { code: "CLUSTER_MISMATCH", message: expect.stringContaining("is gone") };
    expect(await waiting).toMatchObject(gone);
    await expect(group.commit()).rejects.toMatchObject(gone);
    await expect(client.producer().append({ value: "x" })).rejects.toMatchObject(gone);
    importing.child.stdin?.end("7\n8\n9\n");
    const { code, stderr } = await importing.finished;
    expect(stderr).toContain("restored or replaced");
    expect(code).toBe(2);

    const input = "1\n2\n3\n4\n5\n6\n7\n8\n9\n";
    expect((await cluster.balsa(words, { input })).code).toBe(0);
    const read = await cluster.balsa(["tail", "--group", "g", "-n", "9"]);
    expect(read.stdout.toString()).toBe(input);
  });
});
