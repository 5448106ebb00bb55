// @module-tag release-only
import assert from "node:assert/strict";
import { pbkdf2, randomBytes } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { gzip, gzipSync } from "node:zlib";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { Client } from "../../src/client/log-client.ts";
import { exploreCrashes, type TestCluster } from "../../src/testing/index.ts";

/** Returns the summary of an exploration, or its error. */
function verdictOf(test: (cluster: TestCluster) => unknown): Promise<string> {
  const exploring = exploreCrashes({ nodes: 1, recoveryMs: 5000 }, test);
  return exploring.then(({ summary }) => summary, String);
}

/** Starts a program that handles one record in a group with automatic commits. */
async function handleOne(cluster: TestCluster, handle: (client: Client) => unknown): Promise<void> {
  cluster.start("app", async (client) => {
    for await (const { offset } of client.group("g", { autoCommit: true })) {
      if (offset === 0) await handle(client);
    }
  });
  await cluster.append({ value: "order" });
}

/** Explores a right program that first does `work`. */
function verdictAfter(work: () => unknown): Promise<string> {
  return verdictOf(async (cluster) => {
    const db = cluster.external("db", new Set<string>());
    await cluster.start("app", async () => {
      await work();
      db.add("done");
    }).done;
    assert.equal(db.size, 1);
  });
}

describe("An explored program", () => {
  it("repeats its work before the test's last wait ends, without any option or fake", async () => {
    const exploring = exploreCrashes({ nodes: 1 }, async (cluster) => {
      const sent: string[] = [];
      await handleOne(cluster, () => sent.push("mail"));
      await cluster.until(() => sent.length > 0);
      assert.equal(sent.length, 1);
    });
    await expect(exploring).rejects.toThrow(/a crash of app .*2 !== 1/s);
  });

  it("repeats its work before a test without such a wait reads the log", async () => {
    const verdict = await verdictOf(async (cluster) => {
      await handleOne(cluster, (client) => client.producer().append({ value: "bill" }));
      const client = await cluster.connect();
      for await (const { offset } of client.tail({ from: "start" })) if (offset === 1) break;
      assert.equal((await cluster.read()).length, 2);
    });
    expect(verdict).toMatch(/a crash of app .*3 !== 2/s);
  });

  it.each([
    [false, "a crash of app during client.producer().append() #1"],
    [true, "survived all"],
  ])("loses an append that it does not await, unless it flushes: %s", async (flushes, text) => {
    const verdict = await verdictOf(async (cluster) => {
      await handleOne(cluster, async (client) => {
        const producer = client.producer();
        void producer.append({ value: "bill" });
        if (flushes) await producer.flush();
      });
      await cluster.sleep(5000);
      assert.ok((await cluster.read()).length > 1);
    });
    expect(verdict).toContain(text);
  });

  it("is overtaken by automatic commits of a long interval", async () => {
    const verdict = await verdictOf(async (cluster) => {
      let isShipped = false;
      cluster.start("app", async (client) => {
        for await (const _ of client.group("g", { autoCommit: { everyMs: 4000 } })) {
          void cluster.sleep(100).then(() => (isShipped = true));
        }
      });
      await cluster.append({ value: "order" });
      await cluster.until(() => isShipped);
    });
    expect(verdict).toContain("a crash of app during cluster.sleep() #1");
  });

  it("crashes inside a transaction, which the fake then rolls back", async () => {
    const verdict = await verdictOf(async (cluster) => {
      const rows = new Set<string>();
      let open = 0;
      const db = cluster.external("db", {
        async transaction(body: (tx: { add(row: string): Promise<unknown> }) => Promise<unknown>) {
          const added: string[] = [];
          open++;
          await body({ add: async (row) => added.push(row) }).finally(() => open--);
          for (const row of added) rows.add(row);
        },
      });
      await cluster.start("app", () => db.transaction((tx) => tx.add("a"))).done;
      assert.deepEqual([open, ...rows], [0, "a"]);
    });
    expect(verdict).toMatch(/^survived all .* \(6 around db\)$/);
  });

  it("harms nobody else if it crashes in a listener or a promise that nobody awaits", async () => {
    const verdict = await verdictOf(async (cluster) => {
      const bus = cluster.external("bus", new EventEmitter());
      const db = cluster.external("db", new Set<string>());
      cluster.start("app", async () => {
        bus.on("tick", () => db.add("tick"));
        void Promise.resolve().then(() => db.add("start"));
        process.nextTick(() => db.add("start"));
        queueMicrotask(() => db.add("start"));
        await new Promise(() => undefined);
      });
      await cluster.until(() => bus.emit("tick") && db.size === 2);
    });
    expect(verdict).toMatch(/^survived all/);
  });

  it.each([
    ["starts a real timer (setTimeout or setInterval)", () => delay(1)],
    ["uses a file with readFile() of fs/promises", () => readFile("package.json")],
    ["makes an asynchronous call of crypto", () => promisify(pbkdf2)("a", "b", 1, 8, "sha1")],
    ["makes an asynchronous call of crypto or zlib", () => promisify(gzip)("a")],
  ])("gets a warning if it %s", async (deed, work) => {
    const verdict = await verdictAfter(work);
    expect(verdict).toContain(`the program app ${deed}`);
    expect(verdict).toMatch(/explore-programs\.system\.test\.ts:\d+/);
  });

  it("gets a warning if it calls fetch", async () => {
    const server = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
    onTestFinished(() => void server.close());
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    expect(await verdictAfter(() => fetch(url))).toMatch(/app calls fetch\(\).* cluster\.external/);
  });

  it("is watched for a time that the summary names, with its synchronous fakes", async () => {
    const poller = async (cluster: TestCluster): Promise<void> => {
      const sent = cluster.external<string[]>("sent", []);
      const due = cluster.external("due", ["mail"]);
      cluster.start("app", async () => {
        for (;;) {
          await cluster.sleep(20_000);
          if (due.length > 0) sent.push("mail");
          due.pop();
        }
      });
      await cluster.until(() => sent.length > 0, { timeoutMs: 60_000 });
      assert.equal(sent.length, 1);
    };
    const { summary } = await exploreCrashes({ nodes: 1 }, poller);
    expect(summary).toMatch(/synchronous calls of sent and due .* at least 1500\d ms after/);
    const longer = exploreCrashes({ nodes: 1, recoveryMs: 25_000 }, poller);
    await expect(longer).rejects.toThrow(/after sent\.push.*because of recoveryMs/s);
  });

  it("may print, and compute synchronously", async () => {
    const verdict = await verdictAfter(() => console.log(gzipSync(randomBytes(1)).length));
    expect(verdict).toMatch(/^survived all/);
  });
});

describe("A careless exploration", () => {
  const kept = new Set<string>();
  const sendOnce = (cluster: TestCluster) => {
    const send = cluster.external("send", () => undefined);
    return cluster.start("app", () => send()).done;
  };
  const tests: Record<string, (cluster: TestCluster) => unknown> = {
    "keeps state from one run to the next": async (cluster) => {
      const add = cluster.external("add", () => void kept.add("a"));
      await cluster.start("app", () => add()).done;
      assert.equal(kept.size, 1);
    },
    "ends before the program app has begun": (cluster) => cluster.start("app", () => undefined),
    "ends while cluster.until() still waits": async (cluster) => {
      await sendOnce(cluster);
      void cluster.until(() => false);
    },
    "has returned without awaiting cluster.sleep()": async (cluster) => {
      let isDone = false;
      await cluster.start("app", () => void cluster.sleep(100).then(() => (isDone = true))).done;
      return isDone;
    },
    "calls such as poll() without a pause": async (cluster) => {
      const poll = cluster.external("poll", async () => true);
      await cluster.start("app", async () => {
        while (await poll());
      }).done;
    },
  };

  it.each(Object.entries(tests))("fails with the words: %s", async (cause, test) => {
    const verdict = await verdictOf(test);
    expect(verdict).toMatch(/^(Log)?Error: /);
    expect(verdict).toContain(cause);
  });

  const doubtful: typeof tests = {
    "uses the test's client for client.offsets()": async (cluster) => {
      const client = await cluster.connect();
      await cluster.start("app", () => client.offsets()).done.catch(() => undefined);
    },
    "no program has called the external object db": async (cluster) => {
      const fake = new Set<string>();
      cluster.external("db", fake);
      await cluster.start("app", () => fake.add("a")).done;
    },
    "Write await before it": async (cluster) => {
      await cluster.append("order");
      void cluster.until(() => false);
    },
  };

  it.each(Object.entries(doubtful))("passes with the warning: %s", async (cause, test) => {
    using warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    const verdict = await verdictOf(test);
    expect(verdict).toMatch(/^survived all/);
    expect(verdict).toContain(cause);
    expect(String(warn.mock.calls.at(-1)?.[0])).toContain(cause);
  });

  it("gets a warning while it waits for a promise of its own", async () => {
    using warn = vi.spyOn(process, "emitWarning");
    const warned = new Promise((resolve) => warn.mockImplementation(resolve));
    await verdictOf(() => warned);
    expect(await warned).toContain("waits for a promise or a timer of its own");
  });

  it("always runs the programs of a test without external objects", async () => {
    const verdict = await verdictOf(async (cluster) => {
      expect.soft(await cluster.start("app", () => 7).done).toBe(7);
    });
    expect(verdict).toMatch(/^survived all/);
  });

  it("gets a warning if it checks nothing that its program does", async () => {
    using warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    const verdict = await verdictOf(sendOnce);
    expect(verdict).toContain("also passes if its programs do nothing");
    expect(String(warn.mock.calls[0]?.[0])).toContain(verdict);
  });
});
