import { describe, expect, it } from "vitest";
import { DEFAULT_LOG } from "../../../src/common/log-id.ts";
import { KeyHashers } from "../../../src/features/keys/history/key-hashers.ts";
import type { ReplicaContext } from "../../../src/replica/replica-context.ts";
import { aesCipher } from "../../../src/storage/encryption/aes-gcm.ts";
import { testKey } from "../../support/encryption.ts";

function hashOf(clusterId: string, key?: Uint8Array): string {
  const encryption = key && aesCipher([key]);
  const { current } = new KeyHashers({
    directory: { identity: { current: { cluster: { clusterId } } } },
    encryption,
    logRef: DEFAULT_LOG,
    state: { encryptionKeys: encryption?.keyIds.map((keyId) => ({ keyId })) ?? [] },
  } as unknown as ReplicaContext);
  return `${current?.id} ${current?.digest(Buffer.from("account-7")).join(" ")}`;
}

describe("the hash of a key", () => {
  it("depends on the cluster and on the encryption key", () => {
    const keys = [undefined, testKey(1), testKey(2)];
    const hashes = ["c1", "c2"].flatMap((clusterId) => keys.map((key) => hashOf(clusterId, key)));
    expect(new Set(hashes.flatMap((hash) => hash.split(" "))).size).toBe(6 * 4);
  });

  it("never changes, because key files outlive a release", () => {
    expect([hashOf("c1"), hashOf("c1", testKey(1))]).toMatchInlineSnapshot(`
      [
        "2190588830 4211315758 1797627106 2893225152",
        "490718068 674736129 3117502987 2846809728",
      ]
    `);
  });
});
