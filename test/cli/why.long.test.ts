import { expect, it } from "vitest";
import { startCluster } from "../../src/testing/index.ts";
import { byTier } from "../support/seed.ts";
import { eventually } from "../support/until.ts";
import { balsa } from "./run-balsa.ts";

const LOGS = byTier(["orders"], ["default", "orders"]);

it("balsa why says what then happens on real nodes", async () => {
  await using cluster = await startCluster(3);
  const run = (log: string, words: readonly string[]) =>
    balsa([...words, "--log", log, "--endpoints", cluster.endpoints.join(), "--timeout", "2s"]);
  const why = async (log: string, ...words: string[]): Promise<string> => {
    const { stdout } = await run(log, ["why", ...words]);
    return stdout.toString();
  };
  /** On a busy machine, a node may be too late for one run of the command. */
  const says = (log: string, question: string, answer: RegExp, first = "") =>
    eventually(
      `why ${question} of ${log} says ${answer}`,
      async () => answer.test(first) || answer.test(await why(log, ...question.split(" "))),
    );
  const forLogs = (check: (log: string) => Promise<unknown>) => Promise.all(LOGS.map(check));
  const reads = async (log: string, node: string): Promise<boolean> => {
    const url = new URL(`/logs/${log}/records`, `http://${cluster.addresses(node).http}`);
    const answer = fetch(url, { signal: AbortSignal.timeout(2000) });
    return answer.then(({ ok }) => ok).catch(() => false);
  };
  const client = await cluster.connect();
  await client.logs.create("orders");
  await forLogs((log) => client.log(log).producer().append({ value: "a" }));

  await forLogs(async (log) => {
    await says(log, "read n2", /^It would not wait/);
    await eventually("a read", () => reads(log, "n2"));
    await says(log, "entry 1", /^It is committed.*n1, n2 and n3 synced it/s);
    await says(log, "segment 0", /^New entries are written here/);
  });
  await says("default", "segment data/n1/00000000000000000000.log", /^New entries are written/);
  await says("default", "segment 7", /or never existed/);
  await eventually("why names the leader", async () =>
    (await why("orders", "leader", await cluster.leader({ log: "orders" }))).startsWith(
      "A majority voted",
    ),
  );

  // The first answers after a fault must not be the old ones, although no node has noticed it yet.
  cluster.partition(["n2"], ["n1", "n3"]);
  await forLogs(async (log) => {
    const [read, leader] = await Promise.all([why(log, "read", "n2"), why(log, "leader", "n2")]);
    expect(read).not.toContain("would not wait");
    expect(leader).not.toContain("n2 hears from it");
    await says(log, "read n2", /does not reach it/, read);
    await says(log, "leader n2", /^It reaches only n2/, leader);
    expect(await reads(log, "n2")).toBe(false);
    await says(log, "read n1", /^It would not wait/);
    await eventually("a read", () => reads(log, "n1"));
  });

  cluster.partition(["n1"], ["n2"], ["n3"]);
  await forLogs(async (log) => {
    const read = await why(log, "read", "n1");
    expect(read).not.toContain("would not wait");
    await says(log, "read n1", /^No node leads.*none reaches a majority/s, read);
    expect(await reads(log, "n1")).toBe(false);
  });

  cluster.heal();
  cluster.pause("n3");
  await forLogs(async (log) => {
    await says(log, "leader n3", /^n3 is unreachable from here, so its state is not known/);
    const { stderr } = await run(log, ["why", "leader", "n3"]);
    expect(stderr).toMatch(/n3 does not answer at \S+:\d+/);
    await says(log, "read n1", /^It would not wait/);
    await eventually("a read", () => reads(log, "n1"));
  });

  await cluster.kill("n3");
  await cluster.kill("n2");
  await says("default", "entry 1 --node n3", /^n3 is unreachable/);
  await says("default", "segment 0 --node n3", /^n3 is unreachable/);
  await eventually("a word that names no segment is refused", async () => {
    const { stderr } = await run("default", ["why", "segment", "nonsense"]);
    return stderr.includes('"nonsense" is not the file or base offset of a segment');
  });
  await says("default", "entry 1", /^It is committed.*Whether n2 and n3 did is not known/s);
  await says("orders", "leader n1", /^It asks for votes, and has too few/);
  await says("orders", "read n1", /^No node that answers leads/);
  expect(await reads("orders", "n1")).toBe(false);
});
