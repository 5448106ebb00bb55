import dns from "node:dns";
import { Readable } from "node:stream";
import { afterEach, describe, expect, it, vi } from "vitest";
import { openRemoteStore } from "../../../src/storage/system/remote-store.ts";
import { FakeBucket } from "../../support/fake-bucket.ts";

/** Starts a server that has a host name, because the SDK uses the path for an IP address. */
async function bucketWith(addressing: FakeBucket["addressing"]): Promise<FakeBucket> {
  const bucket = Object.assign(new FakeBucket(), { addressing });
  for (const [name, value] of Object.entries(await bucket.listen())) {
    vi.stubEnv(name, value.replace("127.0.0.1", "s3.localhost"));
  }

  const { lookup } = dns;
  vi.spyOn(dns, "lookup").mockImplementation((_name, ...rest) => lookup("127.0.0.1", ...rest));
  return bucket;
}

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

describe("an S3 server that accepts only one style of addressing", () => {
  it.each([
    ["path", ""],
    ["path", "?addressing=path"],
    ["virtual", "?addressing=virtual"],
  ] as const)("serves all calls in the style %s for the option '%s'", async (style, option) => {
    const bucket = await bucketWith(style);
    const store = await openRemoteStore(`s3://bucket/logs${option}`);

    await store.put("c/1", Readable.from([Buffer.from("segment")]), 7);
    expect([store.place, ...bucket.objects.keys()]).toEqual(["s3://bucket/logs", "logs/c/1"]);
    expect(await store.get("c/1", 0, 3)).toEqual(new TextEncoder().encode("seg"));
    expect(await store.list("c")).toEqual(["c/1"]);

    await store.delete("c/1");
    expect(bucket.objects.size).toBe(0);
  });

  it("gets no request if the option is misspelled", async () => {
    await bucketWith("virtual");

    await expect(openRemoteStore("s3://bucket/logs?adressing=virtual")).rejects.toThrow(
      "has an unknown option; next: end it with ?addressing=virtual or ?addressing=path",
    );
  });
});
