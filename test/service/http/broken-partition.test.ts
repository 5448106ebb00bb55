import { describe, expect, it, onTestFinished, vi } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { HttpTopic } from "../../../src/service/http/topic.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

/** Serves the logs of two fake nodes as the partitions of one topic. Partition 1 has no leader. */
async function serve(code = "NO_QUORUM") {
  const clusters = [await startFakeCluster(1), await startFakeCluster(1)];
  const [healthy, broken] = clusters.map((cluster) => cluster.node("n1"));
  const contexts = clusters.map(({ services }) => services[0].log.context);
  const partitions = [0, 1].map((number) => ({ id: `${number}`, name: `t@${number}`, number }));
  const topic = HttpTopic.prototype;
  vi.spyOn(topic, "partitions", "get").mockReturnValue(partitions);
  vi.spyOn(topic, "contextOf").mockImplementation(({ number }) => contexts[number]);
  vi.spyOn(healthy, "find").mockImplementation((id) => (id === "0" ? healthy : broken));

  broken.follow(undefined, 2);
  broken.healthy = false;
  const failure = new LogError(code, "the partition is broken");
  vi.spyOn(broken.replica().reader, "offsets").mockRejectedValue(failure);

  const scheduler = new ManualScheduler();
  const http = await startHttp(clusters[0].services[0].log, "127.0.0.1:0", { scheduler });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await http.close();
    for (const cluster of clusters) await cluster[Symbol.asyncDispose]();
  });

  const url = `http://${http.address}/records`;
  const post = async (body: string, query = "") =>
    (await fetch(url + query, { method: "POST", body })).status;
  return { broken, healthy, post, scheduler, url };
}

describe("While one partition has no leader", () => {
  it("records without a key go to the others", async () => {
    const { healthy, post } = await serve();

    for (let count = 0; count < 20; count++) expect(await post("a\n")).toBe(200);

    expect(healthy.nextOffset).toBe(20);
  });

  it("records that it has refused go to another one, unless they must not", async () => {
    const { broken, healthy, post } = await serve();
    broken.healthy = true;
    const append = vi.spyOn(broken.replica().proposals, "append");
    // The node takes the broken partition for the only healthy one, until that has answered.
    const postToBroken = (outcome, query?) => {
      healthy.healthy = false;
      append.mockImplementation((_, settle) => {
        healthy.healthy = true;
        settle(new LogError("UNAVAILABLE", "the log is stopped", { outcome }));
      });
      return post("a\nb\n", query);
    };

    const key = ["a", "b", "c", "d"].find((one) => partitionForKey(one, 2) === 1);
    expect(await postToBroken("failed", `?key=${key}`)).toBe(503);
    expect(await postToBroken("unknown")).not.toBe(200);
    expect(healthy.nextOffset).toBe(0);
    expect([await postToBroken("failed"), healthy.nextOffset]).toEqual([200, 2]);
  });

  it("a shipper's request that needs it stores nothing, so that it can be repeated", async () => {
    const { healthy, post } = await serve();
    const objects = Array.from({ length: 10 }, (_, host) => `{"host":${host}}`).join("");

    expect([await post(objects, "?key-field=host"), healthy.nextOffset]).toEqual([503, 0]);
  });

  it("a producer name of a cluster that is not upgraded goes on in partition 0", async () => {
    const { healthy, post } = await serve();
    const status = healthy.status.bind(healthy);
    vi.spyOn(healthy, "status").mockImplementation(() => ({ ...status(), clusterVersion: 14 }));
    const opened = { id: 1, epoch: 1, next: 0, term: 1, barrier: 0 };
    vi.spyOn(healthy.replica().positions, "open").mockResolvedValue(opened);
    const objects = Array.from({ length: 10 }, (_, host) => `{"host":${host}}`).join("");

    const answer = await post(objects, "?key-field=host&producer=file");

    expect([answer, healthy.nextOffset]).toEqual([200, 10]);
  });

  it("a read fails, because it would be incomplete", async () => {
    const { url } = await serve();

    expect((await fetch(url)).status).toBe(503);
  });

  it("the value of a key in another partition is read", async () => {
    const { healthy, url } = await serve();
    const key = ["a", "b", "c"].find((one) => partitionForKey(one, 2) === 0);
    await fetch(`${url}?key=${key}`, { method: "POST", body: "value\n" });

    const answer = await fetch(`${url}?key=${key}&from=newest`);

    expect([answer.status, healthy.nextOffset]).toEqual([200, 1]);
    expect(await answer.json()).toMatchObject({ key, value: "value" });
  });

  it.each(["NO_QUORUM", "CORRUPT"])("a resumed stream serves the others: %s", async (code) => {
    const { post, scheduler, url } = await serve(code);
    await post("a\nb\n");
    const headers = { accept: "text/event-stream", "last-event-id": "0,7" };
    const { body } = await fetch(url, { headers });

    let text = "";
    const received = (async () => {
      for await (const chunk of body.pipeThrough(new TextDecoderStream())) text += chunk;
    })().catch(() => "broken");
    await post("c\n");
    await until(() => text.includes('"c"'));
    scheduler.advance(3000);

    expect(text.match(/(?<=^id: ).*/gm)).toEqual(["0,7", "1,7", "2,7"]);
    expect(await received).toBe("broken");
  });
});
