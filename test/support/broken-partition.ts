import { vi } from "vitest";
import { LogBinding } from "../../src/client/connection/log-binding.ts";
import { type ErrorCode, LogError } from "../../src/common/errors.ts";
import { partitionName } from "../../src/common/partition-name.ts";
import { topicOf } from "../../src/common/topics.ts";

/** Makes all new calls of all clients to one partition fail, until the result is restored. */
export function breakPartition(topic: string, partition: number, code: ErrorCode = "UNAVAILABLE") {
  const { channel } = LogBinding.prototype as { channel: LogBinding["channel"] };
  const spy = vi.spyOn(LogBinding.prototype, "channel");
  return spy.mockImplementation(async function (this: LogBinding, ...args) {
    // The name is still resolved, because the default log does that.
    const found = await channel.apply(this, args);
    if (this.key !== partitionName(topicOf(topic), partition)) return found;
    throw new LogError(code, "the partition is broken");
  });
}
