import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt, withCluster } from "../../scripts/support/cluster-commands.ts";
import { connect } from "../../src/index.ts";
import { checkExample } from "../support/example-program.ts";
import { USER_ENVIRONMENT } from "../support/environment.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The example runs as it does for a reader, in a new Python environment with its packages. */
describe("A Python example", () => {
  let directory: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "balsa-python-"));
    try {
      await run("python3", ["-m", "venv", directory]);
      const packages = ["grpcio-tools", "confluent-kafka==2.16.2"];
      await run(`${directory}/bin/pip`, ["install", "--quiet", "--no-compile", ...packages], {
        env: USER_ENVIRONMENT,
      });
    } catch (cause) {
      const needs = "python3 with venv (on Debian: apt-get install python3-venv) and PyPI";
      throw new Error(`this test needs ${needs}`, { cause });
    }
  });

  afterAll(() => rm(directory, { recursive: true, force: true }));

  it("appends once and reads as a group, while the leader and the program are killed", () =>
    checkExample({
      command: `${directory}/bin/python`,
      words: [`${ROOT}docs/examples/4-python.py`],
      env: { PYTHONPATH: `${ROOT}proto` },
      value: "hello from Python",
    }));

  /** Runs the Python program of a page on the given nodes, and compares what it prints. */
  async function checkPage(page: string, addresses: string): Promise<string> {
    const text = await readFile(`${ROOT}docs/guide/${page}`, "utf8");
    const blocks = /```python\n([^]*?)```\n\n```text\n([^]*?)```/.exec(text);
    const [, program = "", printed] = blocks ?? [];
    const words = ["-c", program.replace(/"127\.0\.0\.1:[^"]*"/, `"${addresses}"`)];
    const env = { ...process.env, PYTHONPATH: `${ROOT}proto` };
    const { stdout } = await run(`${directory}/bin/python`, words, { env });
    expect(stdout, page).toBe(printed);
    return program;
  }

  it("prints through the Kafka port and gRPC what the guide shows", async () => {
    const options = { directory: join(directory, "kafka"), size: 1, kafka: true };
    await withCluster(options, async (cluster) => {
      await balsaAt(cluster, "log", "create", "meals");
      const program = await checkPage("kafka.md", cluster.brokers.join());
      expect(await readFile(`${ROOT}docs/examples/4-kafka.py`, "utf8")).toContain(program);

      const shipping = await readFile(`${ROOT}docs/guide/shipping-logs.md`, "utf8");
      const lines = new Set(shipping.match(/^12:00:.*/gm));
      await balsaAt(cluster, "log", "create", "app");
      await balsaAt(cluster, "append", "--log", "app", ...lines);
      await checkPage("shipping-logs.md", cluster.brokers.join());

      await checkPage("grpc.md", cluster.endpoints.join());
    });
  });

  it("works off a queue and parks a bad job, while the leader is killed", async () => {
    await using cluster = await ProcessCluster.start({ segmentBytes: "1MiB" });
    await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    const words = [`${ROOT}docs/examples/4-worker.py`, ...cluster.endpoints];
    const env = { ...process.env, PYTHONPATH: `${ROOT}proto` };
    const worker = spawn(`${directory}/bin/python`, words, { env });
    let output = "";
    for (const stream of [worker.stdout, worker.stderr])
      stream.on("data", (text) => (output += text));
    const reaches = (finished: number) =>
      eventually(`${finished} finished jobs and a parked one`, async () => {
        expect(worker.exitCode, output).toBeNull();
        const [queue] = await client.admin.queues();
        return queue?.totals.finished === finished && queue.parked === 1;
      });
    try {
      await client.producer().appendBatch(["3", "four", "5"]);
      await reaches(2);
      await cluster.kill(await cluster.waitForLeader());
      await client.producer().append("6");
      await reaches(3);
    } finally {
      worker.kill("SIGKILL");
    }
    await once(worker, "close");
    expect(output).toBe("3 squared is 9\n5 squared is 25\n6 squared is 36\n");
    const { jobs } = await client.admin.describeQueue("squares");
    expect(jobs).toMatchObject([{ attempt: 2, lastError: expect.stringContaining("four") }]);
  });
});
