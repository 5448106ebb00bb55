import { describe, expect, it } from "vitest";
import { logIdOf } from "../../../src/client/connection/calls.ts";
import { LogHandle } from "../../../src/client/log.ts";
import { PARTITIONS_EVERY_MS, Topic } from "../../../src/client/topics/topic.ts";
import { sleep } from "../../../src/common/scope.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

async function started() {
  const cluster = await SmallCluster.started(1);
  const program = cluster.program();
  const client = await cluster.result(program.connect());
  await cluster.result(client.logs.create("rides", {}, { partitions: 2 }));

  const topicOf = (name) => Topic.of(LogHandle.contextOf(client.log(name)));
  const run = (promise) => cluster.result(promise);
  const threePolls = () =>
    run(sleep(program.process.scheduler, 3 * PARTITIONS_EVERY_MS, new AbortController().signal));
  return { client, cluster, run, threePolls, topicOf };
}

const namesOf = (partitions) => partitions.map(({ binding }) => binding.key);

describe("Topic", () => {
  it("has all partitions under the topic's name, and one under that of a partition", async () => {
    const { run, topicOf } = await started();
    expect(namesOf(await run(topicOf("rides").resolved()))).toEqual(["rides@0", "rides@1"]);
    expect(namesOf(await run(topicOf("rides@0").current()))).toEqual(["rides@0"]);
    expect(namesOf(await run(topicOf("rides@1").resolved()))).toEqual(["rides@1"]);
  });

  it("finds a new partition while a node is down, until the follower stops", async () => {
    const { client, cluster, run, threePolls, topicOf } = await started();
    const [topic, found, stop] = [topicOf("rides"), [], new AbortController()];
    topic.follow(stop.signal, (partition) => found.push(partition));
    await run(topic.resolved());

    cluster.simulation.kill(cluster.host("n1"));
    await run(client.logs.extend("rides", 3, { confirmMovedKeys: true }));
    await threePolls();
    expect(namesOf(found)).toEqual(["rides@0", "rides@1", "rides@2"]);

    stop.abort();
    await run(client.logs.extend("rides", 4, { confirmMovedKeys: true }));
    await threePolls();
    expect(topic.known).toHaveLength(3);
  });

  it("never takes the partition of a later topic with the same name", async () => {
    const { client, run, topicOf } = await started();
    const topic = topicOf("rides");
    await run(topic.resolved());
    await run(client.logs.delete("rides"));
    await run(client.logs.create("rides", {}, { partitions: 3 }));

    await expect(run(topic.current())).rejects.toMatchObject({ code: "LOG_NOT_FOUND" });
    expect(topic.known).toHaveLength(2);
  });

  it.each([
    ["finds", false],
    ["does not take from a later topic", true],
  ])("%s a partition of which it has heard only the number", async (_, isReplaced) => {
    const { client, run, topicOf } = await started();
    const topic = topicOf("rides");
    const [first] = await run(topic.resolved());
    await run(client.logs.extend("rides", 3));
    first.binding.heardOfPartitions(3);
    if (isReplaced) {
      await run(client.logs.delete("rides"));
      await run(client.logs.create("rides", {}, { partitions: 3 }));
    }

    const found = await run(logIdOf(topic.known[2])).catch(({ code }) => code);

    const id = await run(logIdOf(topicOf("rides@2").known[0]));
    expect(found).toBe(isReplaced ? "LOG_NOT_FOUND" : id);
  });
});
