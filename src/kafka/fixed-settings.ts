/** The Kafka topic settings that Balsa does not store, because they cannot differ between logs. */
import { MAX_RECORD_BYTES } from "../common/limits.ts";
import { majorityOf } from "../common/membership.ts";
import { InvalidValue, parseChoice, parseInteger, parseSwitch } from "../common/text/quantity.ts";

/** Kafka's largest number, which stands for "never". */
export const LONG_MAX = "9223372036854775807";

export interface FixedSetting {
  /**
   * The value that describes what Balsa always does. It is absent if the setting has no meaning in
   * Balsa, and the setting is then not shown.
   */
  readonly value?: string;
  /** @throws InvalidValue if the text is malformed, or asks for something that Balsa does not do */
  readonly check: (text: string) => unknown;
}

const CODECS = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];

const ANY_TEXT: FixedSetting = { check: () => undefined };
const ANY_SWITCH: FixedSetting = { check: parseSwitch };
const ANY_NUMBER = requiring((text) => /^-?\d+$/.test(text), "give a whole number");

function requiring(isMet: (text: string) => boolean, otherwise: string): FixedSetting {
  return {
    check(text) {
      if (!isMet(text.trim())) throw new InvalidValue(otherwise);
    },
  };
}

export function fixedSettings(voters: readonly string[]): ReadonlyMap<string, FixedSetting> {
  const majority = majorityOf(voters);
  const upToMajority = requiring(
    (text) => parseInteger(text) <= majority,
    `it is always ${majority} in this cluster, a majority of the voters; leave it out`,
  );

  return new Map<string, FixedSetting>([
    ["compression.type", { value: "uncompressed", check: (text) => parseChoice(CODECS, text) }],
    ["compression.gzip.level", ANY_NUMBER],
    ["compression.lz4.level", ANY_NUMBER],
    ["compression.zstd.level", ANY_NUMBER],
    ["errors.deadletterqueue.group.enable", ANY_SWITCH],
    ["file.delete.delay.ms", ANY_NUMBER],
    ["flush.messages", { ...ANY_NUMBER, value: "1" }],
    ["flush.ms", { ...ANY_NUMBER, value: "0" }],
    ["follower.replication.throttled.replicas", ANY_TEXT],
    ["index.interval.bytes", ANY_NUMBER],
    ["leader.replication.throttled.replicas", ANY_TEXT],
    ["max.decompressed.message.bytes", { ...ANY_NUMBER, value: String(MAX_RECORD_BYTES) }],
    ["message.downconversion.enable", ANY_SWITCH],
    ["message.format.version", ANY_TEXT],
    ["message.timestamp.after.max.ms", { ...ANY_NUMBER, value: LONG_MAX }],
    ["message.timestamp.before.max.ms", { ...ANY_NUMBER, value: LONG_MAX }],
    ["message.timestamp.difference.max.ms", ANY_NUMBER],
    ["min.insync.replicas", { ...upToMajority, value: String(majority) }],
    ["preallocate", ANY_SWITCH],
    ["remote.copy.lag.bytes", ANY_NUMBER],
    ["remote.copy.lag.ms", ANY_NUMBER],
    ["remote.log.copy.disable", ANY_SWITCH],
    ["remote.log.delete.on.disable", ANY_SWITCH],
    ["segment.index.bytes", ANY_NUMBER],
    ["segment.jitter.ms", ANY_NUMBER],
    // Balsa never elects an out-of-date leader, so it reports `false`. It still accepts `true`,
    // because that value only permits such an election and does not require it.
    ["unclean.leader.election.enable", { ...ANY_SWITCH, value: "false" }],
  ]);
}
