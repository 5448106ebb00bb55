import { describe, expect, it, onTestFinished } from "vitest";
import { until } from "../../support/until.ts";
import { type Line, useTopics } from "./topic-cluster.ts";

const { client, create, extend, post, read, urlOf } = useTopics();

/** Appends each `PARTITION:VALUE` in a later millisecond than the one before. */
async function fill(topic: string, records: string, query = "") {
  for (const record of records.split(" ")) {
    const [partition, value = ""] = record.split(":");
    const answer = await post(urlOf(`${topic}@${partition}`, query), `${value}\n`);
    expect(answer).toMatchObject({ status: 200 });
    const doneMs = Date.now();
    await until(() => Date.now() > doneMs + 2);
  }
}

const shown = (lines: readonly Line[]) =>
  lines.map(({ partition = "", value }) => `${partition}:${value}`).join(" ");
const records = async (topic: string, query = "") => shown(await read(urlOf(topic, query, "n2")));

/** Follows a stream as an `EventSource` does, but without connecting again. */
async function follow(url: string, lastId?: string) {
  const leave = new AbortController();
  onTestFinished(() => leave.abort());
  const headers = { accept: "text/event-stream", ...(lastId && { "last-event-id": lastId }) };
  const { body, status } = await fetch(url, { headers, signal: leave.signal });
  const stream = { status, ids: [] as string[], lines: [] as Line[] };

  const receive = async () => {
    let rest = "";
    for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      const events = (rest + chunk).split("\n\n");
      rest = events.pop() ?? "";
      for (const event of events) {
        const [, id, data] = /^id: (.*)\ndata(?:: (.*))?$/m.exec(event) ?? [];
        if (id !== undefined) stream.ids.push(id);
        if (data !== undefined) stream.lines.push(JSON.parse(data) as Line);
      }
    }
    return "ended";
  };
  const end = receive().catch(() => "broken");
  const has = async (count: number) => {
    await until(() => stream.lines.length >= count);
    return shown(stream.lines);
  };
  return { ...stream, end, has };
}

describe("A read of a topic", () => {
  it("has the records of all partitions by their time, from any place but an offset", async () => {
    const topic = await create(3);
    await fill(topic, "2:a 0:b");
    const middle = `@${Date.now()}`;
    await fill(topic, "2:c 1:d 0:e");

    expect(await records(topic)).toBe("2:a 0:b 2:c 1:d 0:e");
    expect(await records(topic, "?limit=3")).toBe("2:a 0:b 2:c");
    expect(await records(topic, "?from=-2")).toBe("1:d 0:e");
    expect(await records(topic, "?from=-9")).toBe("2:a 0:b 2:c 1:d 0:e");
    expect(await records(topic, "?from=end")).toBe("");
    expect(await records(topic, `?from=${middle}`)).toBe("2:c 1:d 0:e");
    expect(await records(topic, `?from=-1&to=${middle}`)).toBe("0:b");
    expect(await records(`${topic}@0`)).toBe("0:b 0:e");
    expect(await records(`${topic}%402`, "?from=1")).toBe("2:c");
    for (const query of ["?from=0", "?to=1"]) {
      await expect(records(topic, query)).rejects.toThrow(/400.*needs a partition.*@0 to .*@2/);
    }
  });

  it("is paged with the last offset of each partition", async () => {
    const topic = await create(3);
    const body = Array.from({ length: 3000 }, (_, line) => `line ${line}\n`).join("");
    for (const partition of [2, 0, 2]) await post(urlOf(`${topic}@${partition}`), body);

    const [all, last] = [[] as Line[], new Map<number | undefined, number>()];
    for (let isMore = true; isMore;) {
      const after = [...last].map((pair) => pair.join(":")).join(",");
      const page = await read(urlOf(topic, `?limit=2500&after=${after}`));
      for (const { offset, partition } of page) last.set(partition, offset);
      all.push(...page);
      isMore = page.length > 0;
    }

    expect(all).toHaveLength(9000);
    expect(all).toEqual(await read(urlOf(topic)));
    for (const query of ["?after=3:0", "?after=0:1,0:2", "?after=7", "?after=0:1&from=-5"]) {
      await expect(records(topic, query)).rejects.toThrow("400");
    }
  });

  it("has a key's records of all partitions, but no value, with key.routing=any", async () => {
    const topic = await create(3, { keyIndex: true, keyRouting: "any" });
    await fill(topic, "1:a 2:b 0:c 2:d", "?key=k");
    await fill(topic, "1:other", "?key=other");

    expect(await records(topic, "?key=k")).toBe("1:a 2:b 0:c 2:d");
    expect(await records(topic, "?key=k&from=-2")).toBe("0:c 2:d");
    await expect(records(topic, "?key=k&from=newest")).rejects.toThrow(/400.*@0 to .*@2; or/);
    expect(await records(`${topic}@1`, "?key=k&from=newest")).toBe("1:a");

    const refusal = { status: 400, records: 0, hint: expect.stringContaining("move-a-topic") };
    expect(await post(urlOf(topic, "?key=k"), "e\n")).toMatchObject(refusal);
    expect(await post(urlOf(topic), "without a key\n")).toMatchObject({ status: 200 });
  });

  it("of one key has only the key's partition, also as a stream", async () => {
    const topic = await create(3, { keyIndex: true });
    await fill(topic, "2:a 2:b", "?key=k");

    expect(await records(topic, "?key=k")).toBe("2:a 2:b");
    expect(await records(topic, "?key=k&from=-1")).toBe("2:b");
    expect(await records(topic, "?key=k&from=newest")).toBe("2:b");
    expect(await records(topic, "?key=none&from=newest")).toBe("");
    expect(await records(topic, `?key=k&from=newest&to=@${Date.now() + 60_000}`)).toBe("2:b");

    const stream = await follow(urlOf(topic, "?key=k"));
    await fill(topic, "2:c", "?key=k");
    expect(await stream.has(3)).toBe("2:a 2:b 2:c");
    const resumed = await follow(urlOf(topic, "?key=k", "n3"), stream.ids.at(-2));
    expect(await resumed.has(1)).toBe("2:c");
  });

  it("fails as a whole, and names the partition, if one lacks records", async () => {
    const topic = await create(2);
    await fill(topic, "0:a 1:b 1:c 1:d");
    await client().log(`${topic}@1`).admin.trim(2);

    await expect(records(topic, "?after=1:0")).rejects.toThrow(
      /410.*log topic-\d+@1.*"partition":1/,
    );
  });
});

describe("An event stream of a topic", () => {
  it("resumes exactly after each of its events, at any node", async () => {
    const topic = await create(3);
    await fill(topic, "1:old 2:a 0:b");
    const stream = await follow(urlOf(topic, "?from=-2"));
    await fill(topic, "1:c 2:d");
    const all = (await stream.has(4)).split(" ");

    expect(all).toEqual(["2:a", "0:b", "1:c", "2:d"]);
    expect(stream.ids[0]).toMatch(/^-1,0,-1@/);
    await fill(topic, "0:e");
    for (const [seen, id] of stream.ids.slice(0, 5).entries()) {
      const resumed = await follow(urlOf(topic, "?from=-2", "n3"), id);
      expect(await resumed.has(5 - seen)).toBe([...all.slice(seen), "0:e"].join(" "));
    }
  });

  it("takes up new partitions from their start, also if it began in a plain log", async () => {
    const topic = await create(1);
    await fill(topic, "0:old 0:a");
    const stream = await follow(urlOf(topic, "?from=1"));
    expect(await stream.has(1)).toBe(":a");
    const plainId = stream.ids[1];

    await extend(topic, 3);
    await fill(topic, "2:b");
    await stream.has(2);
    await fill(topic, "0:c");

    expect(await stream.has(3)).toBe(":a 2:b 0:c");
    expect(plainId).toMatch(/^1@/);
    const resumed = await follow(urlOf(topic, "?from=1", "n2"), plainId);
    expect(await resumed.has(2)).toBe("2:b 0:c");
    expect((await follow(urlOf(`${topic}@0`), resumed.ids[0])).status).toBe(400);
  });

  it("ends at its limit or its time, and is not resumed then", async () => {
    const topic = await create(2);
    await fill(topic, "1:a 0:b 1:c");

    for (const [query, wanted] of [
      ["?limit=2", "1:a 0:b"],
      [`?to=@${Date.now() + 300}`, "1:a 0:b 1:c"],
    ]) {
      const stream = await follow(urlOf(topic, query));
      expect([await stream.end, shown(stream.lines)]).toEqual(["ended", wanted]);
      expect((await follow(urlOf(topic, query), stream.ids.at(-1))).status).toBe(204);
    }
  });

  it("breaks off when its topic is deleted", async () => {
    const topic = await create(2);
    const stream = await follow(urlOf(topic));

    await client().logs.delete(topic);

    expect(await stream.end).toBe("broken");
  });
});
