// Ordinary scripts of an operator, each close to a refusal or a wait.
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { describe, expect, it, onTestFinished } from "vitest";
import { TemporaryCluster } from "./temporary-cluster.ts";

async function newCluster(size: 1 | 3): Promise<TemporaryCluster> {
  const cluster = await TemporaryCluster.create();
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  if (size === 1) {
    edit(cluster.path("Procfile"), /^n[23]:.*\n/gm, "");
    edit(cluster.path("cluster/n1.yaml"), /, n[23]: [\d.:]+/g, "");
  }
  return cluster;
}

function edit(path: string, pattern: RegExp, replacement: string): void {
  writeFileSync(path, readFileSync(path, "utf8").replace(pattern, replacement));
}

/** Runs commands as a script with `set -e` does. Returns the output of the last one. */
async function run(cluster: TemporaryCluster, ...lines: readonly string[]): Promise<string> {
  let output = "";
  for (const line of lines) {
    const { code, stderr, stdout } = await cluster.balsa(line.split(" "));
    output = stdout.toString();
    expect(code, `balsa ${line}\n${output}${stderr}`).toBe(0);
  }
  return output;
}

const UP = "cluster up --detach";
const DOWN = "cluster down";
const BACK_UP = "backup create backups";

describe("an operator's script", () => {
  it("backs up logs that are idle, trimmed, compacted and created again", async () => {
    const cluster = await newCluster(1);
    await run(cluster, UP, "log create prices cleanup.policy=compact", "log create visits");
    await run(cluster, "append a b", "kv put tea 3 --log prices", "append x --log visits");
    await run(cluster, BACK_UP, BACK_UP);
    await run(cluster, "segments trim --before-offset 2 --yes", "snapshot trigger --log prices");
    await run(cluster, "log delete visits --yes", "log create visits", BACK_UP);
    await run(cluster, "append c", "append mistake", BACK_UP, DOWN);
    await run(cluster, "segments list data/n1 --log prices", "segments list data/n1 --keys");
    await run(cluster, "backup verify backups", "backup prune backups --keep 1");
    const names = readdirSync(cluster.path("backups"));
    expect(names.filter((name) => name.endsWith(".backup"))).toHaveLength(1);

    await run(cluster, "restore backups --data-dir restored --nodes n1 --to 3 --log default");
    edit(cluster.path("cluster/n1.yaml"), /data\/n1/, "restored/n1");
    expect(await run(cluster, UP, "tail -o start -n 1")).toBe("c\n");
    expect(await run(cluster, "kv get tea --log prices")).toMatch(/^3/);
  });

  it("lists the keys of a running node and of a killed one", async () => {
    const cluster = await newCluster(1);
    writeFileSync(cluster.path("keys"), `${"0123456789abcdef".repeat(4)}\n`, { mode: 0o600 });
    appendFileSync(cluster.path("cluster/n1.yaml"), "encryption.key.file: keys\n");
    await run(cluster, UP, "append a");
    const keys = await run(cluster, "segments list n1 --keys");
    expect(keys).toMatch(/^[\da-f]{16} +default$/m);
    expect(await run(cluster, "segments list data/n1 --keys")).toBe(keys);
    await run(cluster, "cluster kill n1");
    expect(await run(cluster, "segments list data/n1 --keys")).toBe(keys);
  });

  it("restarts the nodes one by one, and starts a cluster that has a broken node", async () => {
    const cluster = await newCluster(3);
    await run(cluster, UP, "append a", "cluster restart --rolling");
    await run(cluster, "backup create backups --from-node n2", DOWN);
    edit(cluster.path("Procfile"), /^n3: exec/m, "n3: NODE_OPTIONS=--broken exec");
    await run(cluster, UP, "append b", "backup create backups --from-node n1");

    // The list of endpoints still has the removed node.
    await run(cluster, "members remove n3");
    const endpoints = cluster.ports.slice(3).map((port) => `127.0.0.1:${port}`);
    expect(await run(cluster, `log list --endpoints ${endpoints.join()}`)).toContain("default");
  });

  it("asks whether a node may stop, with no other right than admin", async () => {
    const cluster = await newCluster(3);
    await cluster.secure();
    const token = await run(cluster, "certs token deploy --right admin");
    writeFileSync(cluster.path("access.yaml"), `tokens:\n${token}`);
    for (const nodeId of ["n1", "n2", "n3"]) {
      appendFileSync(cluster.path(`cluster/${nodeId}.yaml`), "access.file: access.yaml\n");
    }
    const caller = "--tls-ca certs/ca.crt --token-file certs/deploy.token";
    await run(cluster, UP, `wait --for healthy ${caller}`, `check --stop n2 ${caller}`);
  });

  it("starts a rescued node while the Procfile still names the two others", async () => {
    const cluster = await newCluster(3);
    await run(cluster, UP, "append a", DOWN);
    const rescue = "rescue data/n1 data/n2 data/n3";
    const plan = await run(cluster, `${rescue} --dry-run -w json`);
    const { clusterId } = JSON.parse(plan) as { clusterId: string };
    await run(cluster, `${rescue} --cluster ${clusterId}`);
    expect(await run(cluster, UP, "tail -o start -n 1")).toBe("a\n");
  });
});
