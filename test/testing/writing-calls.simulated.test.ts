import assert from "node:assert/strict";
import { describe, expect, it } from "vitest";
import type { Client } from "../../src/client/log-client.ts";
import { exploreCrashes } from "../../src/testing/index.ts";
import { TestCluster } from "../../src/testing/simulated/cluster.ts";
import { ExploredRun } from "../../src/testing/simulated/explored-run.ts";

const HANDLES: Record<string, (client: Client) => object> = {
  "producer()": (client) => client.producer(),
  "view()": (client) => client.view(),
  "group()": (client) => client.group("g"),
  "queue()": (client) => client.queue("q"),
  "log().admin": (client) => client.log("default").admin,
  logs: (client) => client.logs,
};

/** Every other method counts as a write, so a new one cannot be forgotten. */
const NO_WRITES = `constructor close flush drain sinceCongested get entry entries watch ready
  batches work workBatches status settings members names segments snapshots queues describeQueue
  list describe differsFromLastBatch parts learnSegmentRoom`;
/** Only the library calls these methods, and never on a test's client. */
const INTERNAL = new Set(["appendEach", "arrays", "beginImport"]);

/** Returns the members of an object, with those of its classes. */
function membersOf(object: object): PropertyDescriptorMap {
  if (object === Object.prototype) return {};
  const inherited = membersOf(Object.getPrototypeOf(object));
  return { ...inherited, ...Object.getOwnPropertyDescriptors(object) };
}

function writesOf(handle: object): readonly string[] {
  return Object.entries(membersOf(handle))
    .filter(
      ([name, { value }]) => typeof value === "function" && !NO_WRITES.split(/\s+/).includes(name),
    )
    .map(([name]) => name)
    .filter((name) => !INTERNAL.has(name));
}

describe("A writing call of the client", () => {
  it("has a crash at its start, during it and after it", async () => {
    // The run that only finds the crashes is enough here.
    const run = new ExploredRun({});
    await using cluster = new TestCluster(1, { seed: 1 }, run);
    await cluster.restart("n1");
    run.begin(cluster);

    const sample = await cluster.connect();
    const calls = Object.entries(HANDLES).flatMap(([path, open]) =>
      writesOf(open(sample)).map((method) => ({ method, open, path })),
    );
    expect(calls.length).toBeGreaterThanOrEqual(31);

    // A call has its crashes even if it rejects for lack of arguments.
    await cluster.start("app", async (client) => {
      for (const { method, open } of calls) {
        const call = Reflect.get(open(client), method) as () => Promise<unknown>;
        await call().catch(() => undefined);
      }
    }).done;

    for (const { method, path } of calls) {
      for (const when of ["at the start of", "during", "after"]) {
        expect([...run.places.keys()]).toContain(`app ${when} client.${path}.${method}() #1`);
      }
    }
  });

  it("is overtaken by a commit if the program does not await it", async () => {
    const exploring = exploreCrashes(
      { nodes: 1, settings: { keyIndex: true } },
      async (cluster) => {
        await cluster.append("order");
        cluster.start("app", async (client) => {
          for await (const { offset } of client.group("g", { autoCommit: true })) {
            if (offset === 0) void client.view().put("state", Buffer.from("paid"));
          }
        });
        await cluster.sleep(5000);
        assert.ok((await cluster.read()).length > 1);
      },
    );
    await expect(exploring).rejects.toThrow("a crash of app during client.view().put() #1");
  });
});
