import { describe, expect, it, vi } from "vitest";
import { type AppendInput, codecs } from "../../../src/index.ts";
import { LogTime } from "../../../src/replica/guards/log-time.ts";
import { numbered, startRig } from "./queue-rig.ts";

const letter = (offset: number, value: string, queue = "billing", log = "orders") => ({
  value,
  headers: { "balsa-log": log, "balsa-queue": queue, "balsa-offset": String(offset) },
});

/** Starts a worker that fails every job, and waits for the dead letter of the first job. */
async function start(first: AppendInput = { value: "first" }) {
  const rig = await startRig({ nodes: 1 });
  await rig.order([first]);
  const fail = () => Promise.reject(new Error("no address"));
  const worker = rig.start(fail, { maxAttempts: 1, deadLetters: "dead" });
  await rig.written(1, "dead");
  return { ...rig, admin: rig.bills.admin, letters: rig.dead.producer(), worker };
}

describe("admin.redriveQueue", () => {
  it("appends a job as it was, without its delay, and ends although it fails again", async () => {
    const kept = [
      ["trace", Uint8Array.of(255)],
      ["trace", "2"],
      ["balsa-log", "older"],
    ];
    const headers = [...kept, ["balsa-run-at", "1"]] as never;
    const { admin, cluster, written } = await start({
      key: "k",
      value: null,
      headers,
      createTime: -1,
    });

    expect(await admin.redriveQueue("billing")).toEqual({
      redriven: 1,
      skipped: 0,
      missingLogs: 0,
      effects: [],
      overwrites: false,
    });

    await written(2, "dead");
    const [, again] = await cluster.read({ log: "orders" });
    expect(again).toMatchObject({ key: "k", value: null, createTime: -1 });
    expect([...(again?.headers ?? [])]).toEqual(kept.slice(1));

    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 1, skipped: 1 });
  });

  it("leaves out foreign letters and copies, also a copy that comes after a run", async () => {
    const { admin, letters, values, worker } = await start();
    worker.crash();
    const foreign = [letter(5, "x", "other"), letter(6, "x", "billing", "other"), { value: "x" }];
    await letters.appendBatch([...foreign, letter(0, "first"), letter(0, "restored")]);
    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 2 });
    await letters.append(letter(0, "first"));
    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 0, skipped: 2 });
    expect(await values("orders")).toEqual(["first", "first", "restored"]);
  });

  it("appends each letter once when it is interrupted, and then runs twice at once", async () => {
    const { admin, letters, orders, values, worker } = await start();
    worker.crash();
    const jobs = numbered(3500);
    await letters.appendBatch(jobs.map((value, at) => letter(at + 1, value)));
    const stop = new AbortController();
    const interrupted = admin.redriveQueue("billing", { signal: stop.signal });
    while ((await orders.offsets()).highWatermark === 1);
    stop.abort();
    await expect(interrupted).rejects.toMatchObject({ code: "ABORTED" });
    await Promise.allSettled([admin.redriveQueue("billing"), admin.redriveQueue("billing")]);
    expect(await values("orders")).toEqual(["first", "first", ...jobs]);
  });

  it("writes nothing in a dry run or after a wrong option, and begins at `from`", async () => {
    const { admin, client, letters, orders, values, worker } = await start();
    worker.crash();
    await letters.append(letter(1, "second"));
    expect(await admin.redriveQueue("billing", { dryRun: true })).toMatchObject({ redriven: 2 });
    for (const wrong of [{ dryrun: true }, { dryRun: "yes" }, { overwrite: "no" }, { from: 1 }]) {
      await expect(admin.redriveQueue("billing", wrong as never)).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
      });
    }
    expect((await orders.admin.names()).producers).toEqual([]);
    await admin.redriveQueue("billing", { from: { offset: 1 } });
    expect(await values("orders")).toEqual(["first", "second"]);
    await client.logs.delete("dead");
    await expect(admin.redriveQueue("billing")).rejects.toThrow("log of dead letters is deleted");
  });

  it("replaces a newer value in a compacted log only with `overwrite`", async () => {
    const { admin, orders, worker } = await start({ key: "k", value: "old" });
    worker.crash();
    await orders.admin.changeSettings({ cleanupPolicy: "compact" }, { confirmDeletion: true });
    const view = orders.view({ codec: codecs.text });
    await view.put("k", "new");

    await expect(admin.redriveQueue("billing")).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      outcome: "failed",
      message: expect.stringContaining("the log orders is compacted"),
      hint: expect.stringContaining("overwrite: true"),
    });
    const counted = await admin.redriveQueue("billing", { dryRun: true });
    expect(counted).toMatchObject({ redriven: 1, overwrites: true });
    expect(await view.get("k")).toBe("new");

    await admin.redriveQueue("billing", { overwrite: true });
    expect(await view.get("k")).toBe("old");
    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 0, overwrites: false });
  });

  it.each([
    ["the queue mail of the log orders will get", "queue"],
    ["the group audit of the log dead will get", "group"],
    ["the log orders has a key index", "index"],
  ])("needs `overwrite` if %s", async (effect, kind) => {
    const { admin, cluster, dead, orders, values, worker } = await start();
    worker.crash();
    if (kind === "index") await orders.admin.changeSettings({ keyIndex: true });
    else if (kind === "group") {
      await dead.admin.seekGroup("audit", "end", { create: true, source: "orders" });
    } else {
      const mails: unknown[] = [];
      cluster.start("mailer", (own) =>
        own
          .log("orders")
          .queue("mail")
          .work((job) => void mails.push(job)),
      );
      await cluster.until(() => mails.length > 0);
    }

    await expect(admin.redriveQueue("billing")).rejects.toThrow(effect);
    expect(await admin.redriveQueue("billing", { dryRun: true })).toMatchObject({
      effects: [expect.stringContaining(effect)],
      overwrites: true,
    });
    expect(await values("orders")).toEqual(["first"]);

    await admin.redriveQueue("billing", { overwrite: true });
    expect(await values("orders")).toEqual(["first", "first"]);
  });

  it("needs no `overwrite` for the readers of other logs", async () => {
    const { admin, dead, worker } = await start();
    worker.crash();
    await dead.admin.seekGroup("audit", "start", { create: true });

    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 1, effects: [] });
  });

  it("does not take a log of letters whose time is ahead for a restored one", async () => {
    const { admin, cluster, letters, worker } = await start();
    worker.crash();
    await cluster.sleep(2000);
    const aheadMs = Math.round(cluster.wallMs) + 20_000;
    const stamping = vi.spyOn(LogTime.prototype, "stampMs").mockReturnValue(aheadMs);
    await letters.append(letter(1, "second")).finally(() => stamping.mockRestore());
    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 2 });
    expect(await admin.redriveQueue("billing")).toMatchObject({ redriven: 0, skipped: 2 });
  });

  it("refuses a log of letters that is behind what was sent, as after a restore", async () => {
    const { admin, cluster, letters, orders, worker } = await start();
    worker.crash();
    await admin.redriveQueue("billing");
    const name = (await orders.admin.names()).producers[0]?.name ?? "";
    await orders.producer({ name }).append("its letter is lost", { sequence: 1 });
    const refusal = { code: "OFFSET_BEYOND_END", hint: expect.stringContaining(name) };
    await expect(admin.redriveQueue("billing")).rejects.toMatchObject(refusal);
    await cluster.sleep(1000);
    await letters.append(letter(7, "new"));
    const error = await admin.redriveQueue("billing").catch((thrown) => thrown);
    expect(error).toMatchObject(refusal);
    await orders.admin.forgetName("producer", name);
    const from = { timestamp: new Date(/@(\S+)/.exec(error.hint)?.[1] ?? "") };
    expect(await admin.redriveQueue("billing", { from })).toMatchObject({ redriven: 1 });
  });
});
