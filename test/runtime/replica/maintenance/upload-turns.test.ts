import { expect, it } from "vitest";
import type { RemoteStore } from "../../../../src/storage/remote/remote-store.ts";
import { directoryOf } from "../../../../src/storage/disk/layout.ts";
import { RemoteCluster } from "./remote-cluster.ts";

it("lets a node's logs upload one at a time, also if the uploads of one always hang", async () => {
  const cluster = new RemoteCluster(1, {}, { nodes: 1 });
  const store = cluster.store.forNode("n1");
  let [running, most] = [0, 0];
  let hung: string | undefined;
  const put: RemoteStore["put"] = async (name, content, bytes, signal) => {
    if (bytes < 100) return store.put(name, content, bytes);
    hung ??= directoryOf(name);
    most = Math.max(most, ++running);
    signal?.addEventListener("abort", () => running--);
    if (directoryOf(name) === hung) await new Promise(() => undefined);
    await store.put(name, content, bytes);
    running--;
  };
  cluster.others.set("n1", { forNode: () => ({ ...store, put }) } as never);
  const node = await cluster.restarted(cluster.host("n1"));
  const names = ["a", "b", "c"];
  for (const name of names) {
    const { catalogue } = await cluster.leader();
    await cluster.result(catalogue.create(name, { remoteStorageEnable: true }));
    await cluster.until("it leads", () => node.named(name)?.healthy === true);
    cluster.leadingLog = () => Promise.resolve(node.named(name) ?? node.defaultLog);
    await cluster.fill(15);
  }
  const hasUploaded = (name: string) =>
    node.named(name)?.replica().maintenance.retentionStatus()[0]?.object !== undefined;
  await cluster.until("the others have uploaded", () => names.slice(1).every(hasUploaded));
  expect(hasUploaded("a")).toBe(false);
  expect(most).toBe(1);
});
