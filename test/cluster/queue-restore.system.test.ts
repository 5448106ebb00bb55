import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { balsaAt } from "../support/cluster-commands.ts";
import { type Client, codecs, connect, type Job } from "../../src/index.ts";
import { listBackups, logsOf, storedPath } from "../../src/storage/backup/backup-folder.ts";
import { nodeFileSystem } from "../../src/storage/system/file-system.ts";
import { balsa } from "../cli/run-balsa.ts";
import { StockWorker } from "../support/stock-worker.ts";
import { eventually } from "../support/until.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-queue-restore-"));
const folder = join(directory, "backups");
let cluster: ProcessCluster;
/** What a stock worker of the old cluster says when it comes back with its job. */
let comeback: object;

/** Bills the orders until `count` jobs have run. The order `bad` becomes a dead letter. */
async function bill(client: Client, count: number): Promise<void> {
  const stop = new AbortController();
  const { admin } = client.log("bills");
  const handler = ({ value }: Job<string>) =>
    value === "bad" ? Promise.reject(new Error("no price")) : [`bill of ${value}`];
  const options = { maxAttempts: 1, deadLetters: "bad", onFailure: () => 0, signal: stop.signal };
  const queue = client.log("bills").queue("billing", { source: "orders", codec: codecs.text });
  const working = queue.work(handler, options);
  const closed = eventually(`${count} closed jobs`, async () => {
    const { deadLetters = 0, finished = 0 } = (await admin.queues())[0]?.totals ?? {};
    return stop.signal.aborted || deadLetters + finished === count;
  });
  await Promise.race([working, closed]).finally(() => stop.abort());
  await working;
}

function restore(...flags: readonly string[]) {
  return balsa(["restore", folder, "--data-dir", directory, "--nodes", "n1", ...flags]);
}

beforeAll(async () => {
  cluster = await ProcessCluster.start({ directory, size: 1 });
  await using client = await connect({ endpoints: cluster.endpoints });
  // Without the queue, a backup would copy the logs in this order.
  for (const name of ["bad", "orders", "bills"]) await client.logs.create(name);
  const orders = client.log("orders").producer();
  for (const value of ["apple", "bad", "pear"]) await orders.append(value);
  await bill(client, 3);
  await client.producer().append("mail");
  using worker = new StockWorker(cluster.endpoints.join());
  const { id } = await worker.send({ join: { queue: "mails", leaseMs: 3_600_000 } }).nextJob();
  comeback = { join: { queue: "mails", ...worker.joined, held: [id] }, outcomes: [{ id }] };
  await balsaAt(cluster, "backup", "create", folder);
  await cluster.stop();
});

afterAll(() => cluster?.remove());

describe("The backup of a queue", () => {
  it("has copied the queue's log before its source and its dead letters", async () => {
    const [backup] = (await listBackups(nodeFileSystem, folder)).backups;
    const copiedMs = (name: string) => {
      const { files = [] } = (backup && logsOf(backup).find((log) => log.name === name)) ?? {};
      return Math.max(...files.map((file) => statSync(storedPath(folder, file)).mtimeMs));
    };
    expect(copiedMs("bills")).toBeLessThan(Math.min(copiedMs("orders"), copiedMs("bad")));
  });

  it("is restored without a warning, unless a dead letter is left out", async () => {
    expect((await restore("--dry-run")).stderr).toBe("");
    const { stderr } = await restore("--dry-run", "--log", "bad", "--to", "0");
    expect(stderr).toContain('the queue "billing" of the log bills has lost dead letters');
  });

  it("is shown by dump with the meaning of each entry", async () => {
    const { stdout } = await balsa(["dump", join(directory, "n1"), "--log", "bills"]);
    expect(stdout.toString()).toMatch(
      /createQueue\n(.* endHold\n)?.* deal, queue 1: 1 opened, 1 given, next 1\n/,
    );
    expect(stdout.toString()).toContain(" results, queue 1: job 0, attempt 1\n");
  });

  it("refuses old workers, and continues beyond a lost source only on request", async () => {
    rmSync(join(directory, "n1"), { recursive: true });
    const { code, stderr } = await restore("--log", "orders", "--to", "2");
    expect([code, stderr]).toEqual([0, expect.stringMatching(/queue drop \w+ --lost/)]);
    await cluster.startAll();
    await using client = await connect({ endpoints: cluster.endpoints });
    using old = new StockWorker(cluster.endpoints.join());
    expect((await old.send(comeback).ended)?.message).toContain("was restored");
    using fresh = new StockWorker(cluster.endpoints.join());
    const { id } = await fresh.send({ join: { queue: "mails" } }).nextJob();
    expect(id).toMatchObject({ offset: 0, attempt: 2 });

    const [orders, bills] = [client.log("orders"), client.log("bills")];
    await orders.producer().append("plum");
    await expect(bill(client, 4)).rejects.toMatchObject({ code: "OFFSET_BEYOND_END" });
    await bills.admin.dropJobs("billing", "lost");
    await bill(client, 4);
    const written = await balsaAt(
      cluster,
      "tail",
      "--log",
      "bills",
      "-o",
      "start",
      "-e",
      "-f",
      "%v,",
    );
    expect(written).toBe("bill of apple,bill of pear,bill of plum,");
  });
});
