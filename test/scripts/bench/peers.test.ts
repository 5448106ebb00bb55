import { describe, expect, it } from "vitest";
import { findSystems, PEER_SYSTEMS } from "../../../scripts/bench/peers/systems.ts";
import { parseBenchOptions } from "../../../scripts/bench/options.ts";

const NODES = [1, 2, 3].map((id) => ({
  id,
  directory: `/data/n${id}`,
  client: `127.0.0.1:700${id}`,
  peer: `127.0.0.1:800${id}`,
}));

describe("other systems beside Balsa", () => {
  it("run as three nodes that know each other", () => {
    for (const { config } of PEER_SYSTEMS) {
      const text = config(NODES[0]!, NODES).join("\n");
      for (const { peer } of NODES) expect(text).toContain(peer);
      expect(text).toContain("/data/n1");
    }
  });

  it("sync every write", () => {
    const syncing = /sync_interval: always/;
    for (const { program, config } of PEER_SYSTEMS) {
      if (program.name !== "etcd") {
        expect(syncing.test(config(NODES[0]!, NODES).join("\n"))).toBe(true);
      }
    }
  });

  it("are each reported once, with what to install, if they are missing", () => {
    const absent = "/nowhere";
    const { found, missing } = findSystems({
      ETCD: absent,
      NATS_SERVER: absent,
      PATH: absent,
    });
    expect(found).toEqual([]);
    expect(missing.map((line) => line.split(/ from |, /)[0])).toEqual([
      "etcd is not installed: get a release",
      "NATS is not installed: get a release",
    ]);
  });

  it("are measured on all paths and with many logs unless other figures are named", () => {
    expect(parseBenchOptions(["--peers"]).names).toEqual(
      new Set([
        "cold-append",
        "large-append",
        "large-rate",
        "quiet-log",
        "delivery",
        "linearizable-get",
        "read-one",
        "read-process-append",
        "empty-jobs",
        "job-delivery",
        "key-history",
        "logs-paced",
        "logs-rate",
        "logs-start",
        "steady-appends",
        "conditional-appends",
        "quiet-tails",
        "warm-append",
        "append-rate",
        "machine-rate",
        "machine-command",
        "machine-read",
        "http-appends",
      ]),
    );

    expect(parseBenchOptions(["--peers", "--only", "append-cost"]).names).toEqual(
      new Set(["append-cost"]),
    );
  });
});

describe("The option --disk", () => {
  it("selects only the benchmarks that put each node on an emulated disk", () => {
    const { names } = parseBenchOptions(["--disk", "slow"]);
    expect([names.has("warm-append"), names.has("idle")]).toEqual([true, false]);
    expect(() => parseBenchOptions(["--disk", "slow", "--only", "idle"])).toThrow("--only idle");
  });

  it("is also for the appends beside SQLite, unlike --against", () => {
    const only = ["--only", "open-appends"];
    expect([...parseBenchOptions([...only, "--disk", "slow"]).names]).toEqual(["open-appends"]);
    expect(() => parseBenchOptions([...only, "--against", "old"])).toThrow("with --against");
  });

  it("names the kinds of disks if it gets another", () => {
    expect(() => parseBenchOptions(["--disk", "sloow"])).toThrow("slow, narrow");
  });
});
