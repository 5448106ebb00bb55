// @module-tag release-only
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { findSources } from "../../src/cli/backup-sources.ts";
import type { ClusterArguments } from "../../src/cli/connection/cluster-client.ts";
import { ClusterConnection } from "../../src/cli/connection/cluster-connection.ts";
import { DEFAULT_LOG } from "../../src/common/log-id.ts";
import { connect } from "../../src/index.ts";
import { NodeConnections } from "../../src/wire/grpc/calls.ts";
import { segmentsOf } from "../replica/truncation/segments.ts";
import { type FakeCluster, startFakeCluster } from "../support/fake-cluster.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";
import { balsa } from "./run-balsa.ts";

const COUNT = 30_000;
/** The names and sentences are as long as real ones, so neither list fits into one message. */
const SEGMENTS = segmentsOf(COUNT).map((segment) => ({
  ...segment,
  file: segment.file.padStart(44, "0"),
}));
const explanation =
  "retention.bytes keeps 100 GiB, 29.9 GiB are newer; " +
  "retention.ms keeps 365d, its newest record is 20d old";

let cluster: FakeCluster;

beforeAll(async () => {
  cluster = await startFakeCluster(3);
  for (const node of cluster.nodes) {
    node.segments = SEGMENTS;
    node.maintenance.segments = SEGMENTS.map((segment) => ({
      segment,
      reason: "retained",
      explanation,
      goesAtWallMs: undefined,
      object: undefined,
    }));
  }
});

afterAll(() => cluster[Symbol.asyncDispose]());

const run = (...words: string[]) =>
  balsa([...words, "--endpoints", cluster.addressOf("n1"), "--timeout", "4m"]);

describe("a cluster with 30 000 segments", () => {
  it("lists none of them on connect, or for a call that does not show them", async () => {
    await using client = await connect({ endpoints: cluster.addresses, retry: LONG_RETRY });
    await client.admin.settings();
    await client.admin.members();
    await client.admin.names();
    await client.admin.snapshots();
    expect((await run("wait")).code).toBe(0);
    expect((await run("check")).stdout.toString()).toContain("n1");
    expect(cluster.nodes.map(({ listings }) => listings)).toEqual([0, 0, 0]);
  });

  it("gives a program all of them", async () => {
    await using client = await connect({ endpoints: cluster.addresses, retry: LONG_RETRY });
    // On a slow machine a member may not answer within its one second.
    const { members } = await eventually("all members answer", async () => {
      const status = await client.admin.status();
      return status.members.every(({ role }) => role !== "down") && status;
    });
    const firstIndexes = SEGMENTS.map(({ firstIndex }) => firstIndex).join();
    const lists = [...members, await client.admin.segments()].map(({ segments }) =>
      segments.map(({ firstIndex }) => firstIndex).join(),
    );
    expect(lists.map((list) => list === firstIndexes)).toEqual([true, true, true, true]);
  });

  it("shows them in the commands", async () => {
    const status = await run("status");
    expect(status.stdout.toString(), status.stderr).toContain("30000 (29999 sealed)");
    const list = await run("segments", "list", "-w", "simple");
    expect(list.stdout.toString().split("\n"), list.stderr).toHaveLength(COUNT + 1);
  });

  it("lists all of them for a backup", async () => {
    const connections = new NodeConnections();
    const args = {
      connection: new ClusterConnection(),
      endpoints: cluster.addressOf("n1"),
      timeout: 240_000,
    } as ClusterArguments;
    const active = SEGMENTS.at(-1)?.firstIndex ?? 0;
    const access = { args, connections, wanted: undefined } as Parameters<typeof findSources>[0];
    const sources = await findSources(access, DEFAULT_LOG, active);
    expect(await sources[0].segments()).toHaveLength(COUNT);
    connections.close();
  });

  it("sends the newest thousand to a page", async () => {
    const connections = new NodeConnections();
    const channel = connections.channel(cluster.addressOf("n1"));
    const watch = channel.serverStream("Watch", { afterSeq: 0 }, new AbortController().signal);
    const { value } = await watch.next();
    await watch.return();
    connections.close();
    expect(value?.segments).toHaveLength(1000);
    expect(value?.segments.at(-1)?.state).toBe("active");
  });
});
