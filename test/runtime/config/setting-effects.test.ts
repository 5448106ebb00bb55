import { describe, expect, it } from "vitest";
import { resolveConfig } from "../../../src/runtime/config/config-file.ts";

function noticesOf(...lines: readonly string[]): readonly string[] {
  const file = { path: "f", text: `${lines.join("\n")}\nnode.data-dir: d\n` };
  return resolveConfig({ file, environment: {}, flags: {} }).notices;
}

const COMPACT = "log.cleanup.policy: compact";
const LOW_RATIO = "log.min.cleanable.dirty.ratio: 0.1";

describe("a setting that needs another one", () => {
  const REMOTE = "log.remote.storage.enable: true\nremote.storage.location: /remote";
  const KAFKA = "listen.kafka: 127.0.0.1:9092";

  it.each([
    [LOW_RATIO, COMPACT],
    ["log.min.compaction.lag.ms: 1h", COMPACT],
    ["log.delete.retention.ms: 1h", COMPACT],
    ["log.compaction.keep.last.record: true", COMPACT],
    ["snapshot.max.record.bytes.between: 1MiB", COMPACT],
    ["snapshot.max.interval: 1m", COMPACT],
    [`log.compaction.window.ms: 1h\n${COMPACT}`, "log.compaction.strategy: time-window"],
    ["log.retention.keep.unprocessed: true", "log.retention.ms: 1h"],
    ["log.local.retention.ms: 1h", REMOTE],
    ["log.local.retention.bytes: 1GiB", REMOTE],
    ["log.max.message.bytes: 1000", KAFKA],
    ["log.message.timestamp.type: LogAppendTime", KAFKA],
  ])("gets a notice in %j, and none with %j", (setting, needed) => {
    const key = setting.replace(/^log\./, "").split(":")[0];

    expect(noticesOf(setting)).toEqual([expect.stringContaining(`f:1: ${key} has no effect`)]);
    expect(noticesOf(setting, needed)).toEqual([]);
  });

  it("gets no notice for its default value", () => {
    expect(noticesOf("log.delete.retention.ms: 1d", "log.local.retention.ms: -2")).toEqual([]);
  });

  it("shares one notice with the settings that need the same", () => {
    expect(noticesOf(LOW_RATIO, "snapshot.max.interval: 1m")).toEqual([
      expect.stringContaining("min.cleanable.dirty.ratio and snapshot.max.interval have no effect"),
    ]);
  });
});

describe.each(["merge", "tiered"])("the strategy %s", (name) => {
  const strategy = `log.compaction.strategy: ${name}`;

  it("names both the policy and the dirty ratio when it is set alone", () => {
    expect(noticesOf(strategy)).toEqual([
      expect.stringContaining("while cleanup.policy is delete"),
      expect.stringContaining("as key does, while min.cleanable.dirty.ratio is 0.5"),
    ]);
  });

  it("gets no notice with a low dirty ratio", () => {
    expect(noticesOf(strategy, COMPACT, LOW_RATIO)).toEqual([]);
  });

  it.each(["log.segment.records: 100", "log.segment.ms: 1m"])(
    "asks for segment.bytes beside %j",
    (limit) => {
      const lines = [strategy, COMPACT, LOW_RATIO, limit];

      expect(noticesOf(...lines)).toEqual([expect.stringContaining("with segment.bytes, 64MiB")]);
      expect(noticesOf(...lines, "log.segment.bytes: 8KiB")).toEqual([]);
    },
  );
});

describe("compression", () => {
  const DEFLATE = "log.compression.type: deflate";

  it.each(["encryption.key.file: keys", "encryption.key.command: print-keys"])(
    "gets a notice only together with %j",
    (keys) => {
      expect(noticesOf(DEFLATE, keys)).toEqual([
        expect.stringContaining("f:1: log.compression.type has no effect on encrypted records"),
      ]);
      expect([...noticesOf(DEFLATE), ...noticesOf(keys)]).toEqual([]);
    },
  );
});
