import { crc32 } from "node:zlib";
import { expect, it } from "vitest";
import { FilePool } from "../../../src/storage/disk/file-pool.ts";
import { KeyFolder } from "../../../src/storage/keys/key-folder.ts";
import { encodePairs } from "../../../src/storage/keys/key-merge.ts";
import { testKey } from "../../support/encryption.ts";
import { changeSettings, expectRightIndex, startIndexed } from "./indexed-keys.ts";

it("builds the key files again that release 0.6.0 made of compacted records", async () => {
  const settings = { keyIndex: false, cleanupPolicy: "compact" } as const;
  const cluster = await startIndexed(1, settings, { encryptionKeys: [testKey(1)] });
  await cluster.fill(20, 20);
  const log = await cluster.leadingLog();
  await cluster.result(log.replica().maintenance.triggerSnapshot());
  await cluster.simulation.runFor(1000);
  await changeSettings(cluster, { cleanupPolicy: "delete", keyIndex: true });
  await cluster.simulation.runFor(2000);

  const host = cluster.host(log.nodeId);
  const compaction = crc32(`${log.replica().state.snapshotMark.index} 20`);
  cluster.simulation.kill(host);
  const fileSystem = host.disk.mount();
  const folder = new KeyFolder(fileSystem, new FilePool(fileSystem), "data/keys");
  const [span = expect.unreachable()] = await cluster.result(folder.list());
  const range = { ...(await cluster.result(folder.open(span))), compaction };
  const withoutKeys = encodePairs(range, new DataView(new ArrayBuffer(0)));
  await cluster.result(folder.write(span, withoutKeys));

  expect(await cluster.restarted(host)).toBeDefined();
  await expectRightIndex(cluster);
});
