// @module-tag release-only
import { execFileSync } from "node:child_process";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { describe, expect, it } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { STEADY_LEADER } from "../support/steady-leader.ts";
import { eventually, withinSomeLimit } from "../support/until.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

async function appends(cluster: TemporaryCluster, value: string): Promise<void> {
  const { code, stderr } = await cluster.balsa(["append", value]);
  expect({ code, stderr }).toMatchObject({ code: 0 });
}

/** Starts a node that joins; returns its peer address. */
async function addNode(
  cluster: TemporaryCluster,
  nodeId: string,
  start: (command: readonly string[]) => void,
): Promise<string> {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const listen = ["--listen-client", `${client}`, "--listen-peer", `${peer}`];
  const join = ["--join", `127.0.0.1:${cluster.ports[0]}`, "--data-dir", `data/${nodeId}`];
  const steady = ["--election-timeout", STEADY_LEADER["raft.election-timeout"]];
  start(["start", "--node-id", nodeId, ...join, ...listen, ...steady]);
  return `${peer}`;
}

/** Makes a node a voter, and then the leader. */
async function promote(cluster: TemporaryCluster, nodeId: string, peer: string): Promise<void> {
  const add = ["members", "add", nodeId, peer, "--auto-promote", "--timeout", "1m"];
  expect(await cluster.balsa(add)).toMatchObject({ code: 0 });
  await eventually(`${nodeId} leads`, async () => {
    const { code } = await cluster.balsa(["leader", "transfer", "--to", nodeId]);
    return code === 0;
  });
  // The supervisor learns the roles from the nodes' output, which may come after their answers.
  await eventually("the supervisor knows that n1 follows", async () => {
    const { stdout } = await cluster.balsa(["cluster", "status", "--json"]);
    return (JSON.parse(stdout.toString()) as { role?: string }[])[0]?.role === "follower";
  });
}

// The tests that depend on the operating system are in cluster.long.test.ts.
describe("a local cluster with nodes that are secured, new or down", () => {
  it("prints the options that commands need if the nodes use TLS", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    await cluster.secure();
    const { output } = await cluster.up();
    const variables = /export (BALSA_TLS_CA=.*)/.exec(output)?.[1]?.split(" ") ?? [];
    const env = Object.fromEntries(variables.map((variable) => variable.split("=")));
    expect(Object.keys(env)).toEqual(["BALSA_TLS_CA", "BALSA_TLS_CERT", "BALSA_TLS_KEY"]);
    expect(await cluster.balsa(["append", "hello"], { env })).toMatchObject({ code: 0 });
  });

  it("uses a client port that was changed in the config files, also from a subfolder", async () => {
    await using cluster = await TemporaryCluster.create();
    writeFileSync(cluster.path(".env"), "BALSA_SEGMENT_BYTES=1MiB\n");
    const refused = await cluster.balsa(["cluster", "up"]);
    expect(refused).toMatchObject({ code: 3, stderr: expect.stringContaining("SEGMENT_BYTES") });
    writeFileSync(cluster.path(".env"), "PORT=80\n");
    await cluster.up();

    const address = `127.0.0.1:${(await freePorts(1)).join()}`;
    for (const name of ["n1", "n2", "n3"]) {
      const path = cluster.path("cluster", `${name}.yaml`);
      const text = readFileSync(path, "utf8");
      writeFileSync(path, text.replace(`127.0.0.1:${cluster.ports[5]}`, address));
    }

    expect(await cluster.balsa(["cluster", "restart", "n3"])).toMatchObject({ code: 0 });
    expect(cluster.file().endpoints[2]).toBe(address);

    await eventually("n3 leads", async () => {
      const { code } = await cluster.balsa(["leader", "transfer", "--to", "n3"]);
      return code === 0;
    });
    const cwd = cluster.path("cluster");
    expect(await cluster.balsa(["append", "a"], { cwd })).toMatchObject({ code: 0 });
    expect(await cluster.balsa(["cluster", "kill", "leader"])).toMatchObject({ code: 0 });

    await cluster.balsa(["cluster", "down"]);
    const { stderr } = await cluster.balsa(["status"], { cwd });
    expect(stderr).toContain(address);
  });

  it("logs to a new file when the data directory was deleted meanwhile", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    await cluster.up();
    await cluster.balsa(["cluster", "kill", "n1"]);
    rmSync(cluster.path("data", "n1"), { recursive: true });
    await cluster.balsa(["cluster", "restart"]);
    const { stdout } = await cluster.balsa(["cluster", "logs", "n1"]);
    expect(stdout.toString()).toContain("n1 started, incarnation 1");
  });

  it("finds the leader although the Procfile sends the output of the nodes to files", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    const procfile = readFileSync(cluster.path("Procfile"), "utf8");
    writeFileSync(cluster.path("Procfile"), procfile.replaceAll(/^(n\d).*/gm, "$& > $1.log 2>&1"));
    expect(await cluster.balsa(["cluster", "up", "--detach"])).toMatchObject({ code: 0 });
    const killed = await cluster.balsa(["cluster", "kill", "leader"]);
    expect(killed.stdout.toString()).toMatch(/^n\d got SIGKILL/);
  });

  it("starts a node that is new in the Procfile, and manages it like the others", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    cluster.keepLeader();
    await cluster.up();

    const unknown = await cluster.balsa(["cluster", "restart", "n4"]);
    expect(unknown).toMatchObject({ code: 3, stdout: Buffer.alloc(0) });

    const peer = await addNode(cluster, "n4", (command) => {
      appendFileSync(cluster.path("Procfile"), `n4: balsa ${command.join(" ")}\n`);
    });
    const started = await cluster.balsa(["cluster", "restart", "n4"]);
    expect(started.stdout.toString()).toBe("n4 is started\n");

    const procfile = readFileSync(cluster.path("Procfile"), "utf8");
    writeFileSync(cluster.path("Procfile"), `${procfile.trimEnd()} --heartbeat-interval 90ms\n`);
    const again = await cluster.balsa(["cluster", "restart", "n4"]);
    expect(again.stdout.toString()).toBe("n4 is started\n");
    const { pid } = cluster.file().nodes.find(({ name }) => name === "n4")?.process ?? {};
    expect(execFileSync("ps", ["-ww", "-o", "args=", "-p", `${pid}`]).toString()).toContain("90ms");

    await promote(cluster, "n4", peer);
    const killed = await cluster.balsa(["cluster", "kill", "leader"]);
    expect(killed.stdout.toString()).toMatch(/^n4 got SIGKILL/);

    // The log now has the members' addresses, so the nodes of a copy would call this cluster.
    await using copy = await cluster.copy();
    const { code, stderr } = await copy.balsa(["cluster", "up", "--detach"]);
    expect([code, stderr]).toEqual([6, expect.stringContaining("a copy from a running cluster")]);
    expect(await copy.balsa(["cluster", "wipe", "--yes"])).toMatchObject({ code: 0 });
  });

  // Otherwise `cluster up --detach` would find no leader, and fail.
  it("recognizes a leader that was started elsewhere", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    cluster.keepLeader();
    await cluster.up();
    const peer = await addNode(cluster, "n4", (command) => void cluster.start(...command));
    await promote(cluster, "n4", peer);
    const refused = await cluster.balsa(["cluster", "kill", "leader"]);
    expect(refused.stderr).toContain("n4 leads, and was started elsewhere");
  });

  it("restarts node by node from the current Procfile, but not while a node is down", async () => {
    await using cluster = await TemporaryCluster.create();
    await cluster.up();
    await cluster.balsa(["cluster", "kill", "n3"]);
    const refused = await cluster.balsa(["cluster", "restart", "--rolling", "n1", "n2"]);
    expect(refused.stderr).toContain("n3 has not caught up; the other nodes were not restarted");
    expect(cluster.file().nodes.map(({ starts }) => starts)).toEqual([1, 1, 1]);
    const restarted = await cluster.balsa(["cluster", "restart", "--rolling"]);
    expect(restarted.stdout.toString()).toMatch(
      /^n3 is started again\n(n[12] is started again\n){2}$/,
    );
    expect(restarted.stderr).toMatch(/\[1\/3] n3 starts\n[^]*\[3\/3] n[12] has caught up\n$/);

    const interrupted = cluster.start("cluster", "restart", "--rolling");
    await interrupted.says("[1/3]");
    interrupted.child.kill("SIGINT");
    expect(await interrupted.finished).toMatchObject({
      code: 130,
      stderr: expect.stringMatching(/interrupted; restarted: n\d[^]*restarts the others/),
    });
    expect(cluster.file().nodes.map(({ state }) => state)).toEqual(Array(3).fill("running"));

    const procfile = readFileSync(cluster.path("Procfile"), "utf8");
    const changed = procfile.replaceAll(/^n\d:.*/gm, "$& --heartbeat-interval 90ms");
    writeFileSync(cluster.path("Procfile"), changed);
    const rolling = () => cluster.balsa(["cluster", "restart", "--rolling"]);
    const both = await Promise.all([rolling(), rolling()]);
    expect(both.map(({ code }) => code)).toContain(0);
    for (const { code, stderr } of both) {
      if (code !== 0) expect(stderr).toContain("a rolling restart is under way");
    }

    // A half-edited Procfile does not keep a node down, and a missing one changes nothing.
    for (const text of ["n1 balsa start", "web: other program"]) {
      writeFileSync(cluster.path("Procfile"), text);
      await cluster.balsa(["cluster", "kill", "n3"]);
      const started = await cluster.balsa(["cluster", "restart"]);
      expect(started.stdout.toString()).toBe("n3 is started again\n");
    }
    for (const { process } of cluster.file().nodes) {
      const args = execFileSync("ps", ["-ww", "-o", "args=", "-p", `${process?.pid}`]);
      expect(args.toString()).toContain("90ms");
    }
  });

  it("elects a new leader; a killed node stays down until restart", async () => {
    await using cluster = await TemporaryCluster.create();
    const supervisor = await cluster.up();
    await appends(cluster, "before");

    const killed = await cluster.balsa(["cluster", "kill", "leader"]);
    const [, name = ""] = /^(n\d) got SIGKILL and stays down/.exec(killed.stdout.toString()) ?? [];
    expect(name).not.toBe("");
    await supervisor.says(`cluster restart ${name}`);

    await appends(cluster, "between");
    expect(cluster.file().nodes.find((node) => node.name === name)).toMatchObject({
      state: "down",
      reason: "killed by SIGKILL",
    });

    const restarted = await cluster.balsa(["cluster", "restart"]);
    expect(restarted.stdout.toString()).toBe(`${name} is started again\n`);
    const endpoints = cluster.file().nodes.find((node) => node.name === name)?.client ?? "";
    expect(await cluster.balsa(["status", "--endpoints", endpoints])).toMatchObject({ stderr: "" });
    expect((await cluster.balsa(["wait", "--for", "healthy"])).code).toBe(0);

    const copy = ["tail", "-o", "start", "-e", "--from-node", name];
    await eventually("the restarted node has both records", async () => {
      const { stdout } = await cluster.balsa(copy);
      return stdout.toString() === "before\nbetween\n";
    });
  });

  it("ends commands with exit code 7 while there is no majority", async () => {
    await using cluster = await TemporaryCluster.create();
    await cluster.up();

    await cluster.balsa(["cluster", "kill", "n1", "n2"]);
    // The survivor may be the leader, and reports that role until its quorum check ends.
    let status = await cluster.balsa(["status"]);
    await eventually("the survivor leads no more", async () => {
      status = await cluster.balsa(["status"]);
      return status.code !== 0;
    });

    expect(status).toMatchObject({ code: 7 });
    expect(status.stdout.toString()).toMatch(/n1 +✕ down/);
    expect(status.stderr).toContain("balsa: no node leads");

    await withinSomeLimit(
      (limitMs) => {
        const words = ["append", "x", "--timeout", `${10 * limitMs}ms`];
        return cluster.balsa(words);
      },
      ({ code, stderr }) => {
        expect(code).toBe(7);
        expect(stderr).toContain("1 sent and not acknowledged");
      },
    );

    const wait = await cluster.balsa(["wait", "--timeout", "500ms"]);
    expect(wait.code).toBe(124);
  });
});

describe("a local cluster whose nodes do not start", () => {
  it("fails with the reason of a node that it needs, and ignores the files of git", async () => {
    await using cluster = await TemporaryCluster.create();
    const photo = cluster.path("data", "n1", "holiday.jpg");
    mkdirSync(cluster.path("data", "n1"), { recursive: true });
    writeFileSync(photo, "");

    const failed = await cluster.balsa(["cluster", "up", "--detach"]);
    expect(failed.code).toBe(3);
    expect(failed.stderr).toMatch(/n1 is down.*holiday.jpg is not Balsa's/);

    renameSync(photo, cluster.path("data", "n1", ".gitkeep"));
    expect(await cluster.balsa(["cluster", "up", "--detach"])).toMatchObject({ code: 0 });

    // A supervisor without a terminal survives this signal, as it must under `nohup`.
    process.kill(cluster.file().supervisor.pid, "SIGHUP");
    await appends(cluster, "a");
    expect(await cluster.balsa(["cluster", "down"])).toMatchObject({ code: 0 });

    const procfile = readFileSync(cluster.path("Procfile"), "utf8");
    writeFileSync(cluster.path("Procfile"), procfile.replace(/^n[23]:/gm, "$& NODE_OPTIONS=--no"));
    const alone = await cluster.balsa(["cluster", "up", "--detach"]);
    expect(alone.stderr).toMatch(/n2 is down.*n3 is down/s);
    expect(cluster.hasFile).toBe(false);

    expect(await cluster.balsa(["cluster", "wipe", "--yes"])).toMatchObject({ code: 0 });
    expect(readdirSync(cluster.path("data", "n1"))).toEqual([".gitkeep"]);
  });

  it("gives a node's own reason for its end, and not what a debugger has printed", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    const procfile = readFileSync(cluster.path("Procfile"), "utf8");
    const debugged = "$& NODE_OPTIONS=--inspect=127.0.0.1:0 FORCE_COLOR=1";
    writeFileSync(cluster.path("Procfile"), procfile.replace(/^n\d:/gm, debugged));
    mkdirSync(cluster.path("data", "n1"), { recursive: true });
    writeFileSync(cluster.path("data", "n1", "holiday.jpg"), "");
    const { stdout, stderr } = await cluster.balsa(["cluster", "up"]);
    expect(stdout.toString() + stderr).toMatch(/exit code 3: \S*holiday\.jpg is not Balsa's/);
  });

  it("reports why it did not start, with the exit code of the node", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    mkdirSync(cluster.path("data", "n1"), { recursive: true });
    writeFileSync(cluster.path("data", "n1", "holiday.jpg"), "");
    for (const words of [
      ["cluster", "up", "--detach"],
      ["cluster", "up"],
    ]) {
      const { code, stdout, stderr } = await cluster.balsa(words);
      expect(code).toBe(3);
      expect(stdout.toString() + stderr).toContain("holiday.jpg is not Balsa's");
    }
    expect(cluster.hasFile).toBe(false);
    const wipe = await cluster.balsa(["cluster", "wipe", "--yes"]);
    expect(wipe).toMatchObject({ code: 6 });
    expect(existsSync(cluster.path("data", "n1", "holiday.jpg"))).toBe(true);
  });
});
