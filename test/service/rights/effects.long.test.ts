import { describe, expect, it } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { DEFAULT_LOG } from "../../../src/common/log-id.ts";
import { writeBatches } from "../../../src/kafka/records/batches.ts";
import { ROUTES } from "../../../src/kafka/service.ts";
import { ALL_RIGHTS, type Right, type RightKind, RIGHTS } from "../../../src/common/rights.ts";
import type { CallName } from "../../../src/wire/call-network.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { GroupMember } from "../../kafka/groups/group-member.ts";
import { batchOf, produce } from "../../kafka/kafka-cluster.ts";
import { batch, clientRequests, kafkaRequests, type Targets } from "./every-call.ts";
import {
  guardedCall,
  kafkaCaller,
  logNamed,
  logsOf,
  METHODS,
  startOneNode,
} from "./guarded-node.ts";
import type { SmallCluster } from "../../support/small-cluster.ts";

const KEEPS_UNPROCESSED = {
  retentionBytes: 2048,
  segmentBytes: 2048,
  retentionKeepUnprocessed: true,
};

/** Starts a node whose logs read each other. The caller may not see the names with "secret". */
async function populated(own: string): Promise<{ node: SmallCluster; targets: Targets }> {
  const node = await startOneNode({ segmentBytes: 1 << 20 });
  await node.kafka.createTopic("secret-log");
  if (own !== "default") {
    await node.kafka.createTopic(own, { ...KEEPS_UNPROCESSED, keyIndex: true, keyRouting: "any" });
  }
  const [mine, secret] = [logNamed(node, own), logNamed(node, "secret-log")];
  for (const { id, name } of logsOf(node)) {
    for (let i = 0; i < 8; i++) await guardedCall(node, ALL_RIGHTS, id, "Append", { batch });
    const records = batchOf(["a"], { id: 7, epoch: 0, sequence: 0 });
    await node.result(produce(kafkaCaller(node, ALL_RIGHTS), records, name));
  }
  await guardedCall(node, ALL_RIGHTS, secret.id, "OpenName", { name: "secret-producer" });
  const consumers = [
    [secret, "secret-reader", mine, 0],
    [mine, "local", mine, 1],
    [mine, "sourced", secret, 1],
  ] as const;
  for (const [{ id }, name, { id: sourceId }, nextOffset] of consumers) {
    await guardedCall(node, ALL_RIGHTS, id, "SeekGroup", {
      group: name,
      sourceId,
      nextOffset,
      create: true,
    });
    const join = { queue: name, sourceId, places: 1, firstOffset: 9 };
    await guardedCall(node, ALL_RIGHTS, id, "Work", { join });
  }
  const members = ["secret-live", "secret-idle"].map(
    (name) => new GroupMember(kafkaCaller(node, ALL_RIGHTS), name),
  );
  await node.result(members[0]!.join([secret.name]));
  for (const member of members) await node.result(member.commit({ [secret.name]: 1 }));
  const positions = logsOf(node).flatMap((log) => log.replica().positions.all());
  const queues = logsOf(node)
    .flatMap((log) => log.replica().queues.all())
    .map(({ name = "" }) => name);
  expect([new Set(positions.map(({ kind }) => kind)).size, queues.length]).toEqual([4, 3]);
  return {
    node,
    targets: { logs: logsOf(node), positions, queues, claims: members.map(({ claim }) => claim) },
  };
}

/** Describes everything that this right to the log `own` must leave as it is. */
function beyondRight(node: SmallCluster, right: RightKind, own: string): string[] {
  const ownId = logNamed(node, own)?.id;
  return logsOf(node).flatMap((log) => {
    const isOwn = log.name.startsWith(own);
    const may = (kind: RightKind): boolean => isOwn && (right === kind || right === "admin");
    if (may("admin") && own !== "default") return [];
    const { positions, queues, settings } = log.replica();
    const mayConsume = (source: string | undefined): boolean =>
      may(source === undefined ? "read" : "admin");
    const kept = positions.all().filter(({ kind, name, source }) => {
      if (kind === "kafkaGroup") return right !== "read" || source !== ownId;
      if (kind === "group") return !mayConsume(source);
      return (kind === "kafkaProducer" && name === "7") || !may("append");
    });
    const { highWatermark, logStartOffset, raft } = log.status();
    const facts = [
      raft?.configuration.membership.learners ?? [],
      may("append") || highWatermark,
      may("admin") || [logStartOffset, settings.current()],
      ...kept.map(({ epoch, kind, name, next }) => [kind, name, epoch, next]),
      ...queues
        .all()
        .filter(({ queue }) => !mayConsume(queue.definition.source))
        .map(({ name, queue }) => [name, queue.next, queue.settings, queue.totals]),
    ];
    return facts.map((fact) => `${log.name} ${JSON.stringify(fact)}`);
  });
}

function secretsIn(message: unknown): string[] {
  const text = JSON.stringify(message, (_key, value: unknown) =>
    value instanceof LogError ? [value.message, value.hint] : value,
  );
  return text.match(/secret-[a-z]+/g) ?? [];
}

describe("The list of calls", () => {
  it("has every call, with a request that works for a caller with all rights", async () => {
    const { node, targets } = await populated("own");
    const requests = clientRequests(targets);
    expect(Object.keys(requests).sort()).toEqual(Object.keys(METHODS).sort());
    expect(Object.keys(kafkaRequests(targets)).sort()).toEqual(
      ROUTES.map(({ api }) => api.name).sort(),
    );
    const { id } = logNamed(node, "own");
    // `StoreProgress` is only for a topic with several partitions.
    await guardedCall(node, ALL_RIGHTS, "", "AddPartitions", { id, partitions: 2 });
    for (const name of Object.keys(requests) as CallName[]) {
      const answers: unknown[] = [];
      const works = (): boolean => answers.some((answer) => !(answer instanceof Error));
      for (const request of requests[name]) {
        if (!works()) answers.push(...(await guardedCall(node, ALL_RIGHTS, id, name, request)));
      }
      expect.soft(works(), `${name}: ${String(answers[0])}`).toBe(true);
    }
  });
});

describe.each(["default", "own"])("One right to the log %s", (own) => {
  it.each(RIGHTS)("changes and names nothing else at the client port: %s", async (right) => {
    const { node, targets } = await populated(own);
    // The entries of the default log have the names of all logs and Kafka groups.
    const readsDefault = own === "default" && (right === "read" || right === "inspect");
    const known: string[] = readsDefault ? ["secret-log", "secret-live", "secret-idle"] : [];
    for (const [name, requests] of Object.entries(clientRequests(targets))) {
      const before = beyondRight(node, right, own);
      const named = new Set<string>();
      for (const { id } of targets.logs) {
        for (const request of requests) {
          const answers = await guardedCall(
            node,
            [`${right}:${own}`],
            id,
            name as CallName,
            request,
          );
          const given = [...known, ...secretsIn(request)];
          for (const secret of secretsIn(answers)) if (!given.includes(secret)) named.add(secret);
        }
      }
      // Metrics are public at the HTTP port.
      if (name !== "Diagnostics" || !readsDefault) expect.soft([...named], name).toEqual([]);
      expect.soft(beyondRight(node, right, own), name).toEqual(before);
    }
  });

  it.each(RIGHTS)("changes and names nothing else at the Kafka port: %s", async (right) => {
    const { node, targets } = await populated(own);
    node.kafka.topics.autoCreate = true;
    const member = Object.assign(new GroupMember(kafkaCaller(node, ALL_RIGHTS)), {
      claim: targets.claims[0],
    });
    for (const [name, requests] of Object.entries(kafkaRequests(targets))) {
      const { api } = ROUTES.find((route) => route.api.name === name)!;
      const before = beyondRight(node, right, own);
      for (const request of requests) {
        const answer = await node.result(
          kafkaCaller(node, [`${right}:${own}`]).call(api, request as never),
        );
        expect.soft(secretsIn(request), name).toEqual(expect.arrayContaining(secretsIn(answer)));
        expect(await node.result(member.heartbeat()), name).toBe("NONE");
      }
      expect.soft(beyondRight(node, right, own), name).toEqual(before);
    }
  });
});

describe("A group whose member may only inspect its source", () => {
  it("reads and appends, and lets retention delete only once it has the right read", async () => {
    const node = await startOneNode();
    const sourceId = await node.kafka.createTopic("jobs", KEEPS_UNPROCESSED);
    for (let i = 0; i < 30; i++) {
      await guardedCall(node, ALL_RIGHTS, logNamed(node, "jobs").id, "Append", { batch });
    }
    const call = async (right: Right, name: CallName, fields: object): Promise<unknown> =>
      (await guardedCall(node, ["read", "append", right], DEFAULT_LOG.id, name, fields))[0];
    const join = async (right: Right): Promise<object> =>
      ((await call(right, "JoinGroup", { join: { group: "g", sourceId } })) as { active: object })
        .active;
    const start = async (): Promise<number> => {
      await node.simulation.runFor(15_000);
      return logNamed(node, "jobs").status().logStartOffset;
    };
    const result = { ...(await join("inspect:jobs")), batch, producerSequence: 20 };
    expect(await call("inspect:jobs", "Append", result)).toMatchObject({ offset: 0 });
    expect(await start()).toBe(0);
    expect(
      await call("inspect:jobs", "SeekGroup", {
        group: "h",
        sourceId,
        nextOffset: 10,
        create: true,
      }),
    ).toEqual({});
    expect(await start()).toBe(0);

    const later = { ...(await join("read:jobs")), batch, producerSequence: 30 };
    expect(await call("read:other", "Append", later)).toMatchObject({ code: "PERMISSION_DENIED" });
    expect(await call("inspect:jobs", "Append", later)).toMatchObject({ code: "UNAVAILABLE" });
    expect(await call("read:jobs", "Append", later)).toMatchObject({ offset: 1 });
    expect(await start()).toBeGreaterThan(0);
    // Retention still waits for the group h.
    expect(await start()).toBeLessThanOrEqual(10);
  });

  it("lets retention go on if release 0.5.0 has created the group", async () => {
    const node = await startOneNode();
    const sourceId = await node.kafka.createTopic("jobs", KEEPS_UNPROCESSED);
    const jobs = logNamed(node, "jobs");
    for (let i = 0; i < 30; i++) await guardedCall(node, ALL_RIGHTS, jobs.id, "Append", { batch });
    const { positions } = logNamed(node, "default").replica();
    await node.result(positions.open("group", "g", { holder: 0, source: jobs.id }));
    const call = (name: CallName, fields: object) =>
      guardedCall(node, ["read", "append", "inspect:jobs"], DEFAULT_LOG.id, name, fields);
    const [joined] = await call("JoinGroup", { join: { group: "g", sourceId } });
    await call("Append", { ...(joined as { active: object }).active, batch, producerSequence: 20 });
    await node.simulation.runFor(15_000);
    expect(jobs.status().logStartOffset).toBeGreaterThan(0);
    expect(jobs.status().logStartOffset).toBeLessThanOrEqual(20);
  });
});

describe("A leader whose state machine has version 2", () => {
  it.each<[string, Right[], number]>([
    ["2", ["append"], 3],
    ["3", ["append"], 0],
    ["3", ["append", "read"], 3],
    ["9999999999999999", ["append", "read"], 0],
  ])("asked for version %s by %j, takes %i of 3 records", async (version, rights, taken) => {
    const embedded = { savedTo: 0, isLost: false, version: 2 };
    const node = await startOneNode({ deps: (_id, deps) => ({ ...deps, embedded }) });
    const value = Buffer.from(version);
    const records = [{ key: undefined, value, headers: [{ name: "balsa.needs-state", value }] }];
    const append = { batch: encodeRecordBatch(records) };
    await guardedCall(node, rights, DEFAULT_LOG.id, "Append", append);
    await guardedCall(node, rights, DEFAULT_LOG.id, "AppendStream", {
      open: { producerId: 1 },
      appends: [append],
    });
    const place = { baseOffset: 0, nextOffset: 1, timestamp: 0, producer: undefined };
    await node.result(produce(kafkaCaller(node, rights), writeBatches([{ ...place, records }])));
    expect(logNamed(node, "default").status().highWatermark).toBe(taken);
  });
});
