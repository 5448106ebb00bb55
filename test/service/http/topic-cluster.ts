import { afterAll, beforeAll } from "vitest";
import type { Client, LogSettings } from "../../../src/index.ts";
import { type RealCluster, startCluster } from "../../../src/testing/index.ts";
import { STEADY_LEADER } from "../../support/steady-leader.ts";
import { eventually } from "../../support/until.ts";

export interface Line {
  readonly partition?: number;
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
}

/** Starts three nodes for the tests of one file, and returns what they need to use topics. */
export function useTopics() {
  let cluster: RealCluster;
  let client: Client;
  let topics = 0;

  beforeAll(async () => {
    cluster = await startCluster(3, { config: STEADY_LEADER });
    client = await cluster.connect();
  });
  afterAll(() => cluster.close());

  const urlOf = (log: string, query = "", node = "n1") =>
    `http://${cluster.addresses(node).http}/logs/${log}/records${query}`;

  /** Waits until every node serves all partitions. */
  const served = async (name: string) => {
    for (const node of cluster.nodes) {
      const head = () => fetch(urlOf(name, "?from=end", node), { method: "HEAD" });
      await eventually(`${name} at ${node}`, async () => (await head()).ok);
    }
  };

  return {
    cluster: () => cluster,
    client: () => client,
    urlOf,
    create: async (partitions: number, settings: Partial<LogSettings> = {}) => {
      const { name } = await client.logs.create(`topic-${topics++}`, settings, { partitions });
      await served(name);
      return name;
    },
    extend: async (name: string, partitions: number) => {
      await client.logs.extend(name, partitions, { confirmMovedKeys: true });
      await served(name);
    },
    post: async (
      url: string,
      body: string,
      headers: Record<string, string> = {},
    ): Promise<Record<string, unknown>> => {
      const answer = await fetch(url, { method: "POST", body, headers });
      return { status: answer.status, ...((await answer.json()) as Record<string, unknown>) };
    },
    read: async (url: string): Promise<Line[]> => {
      const answer = await fetch(url);
      const text = await answer.text();
      if (!answer.ok) throw new Error(`${answer.status} ${text}`);
      return text.match(/.+/g)?.map((line) => JSON.parse(line) as Line) ?? [];
    },
  };
}
