import { describe, expect, it } from "vitest";
import { parseMetrics } from "../../../src/cli/health/metrics-page.ts";
import { LogNames } from "../../../src/node/named-logs/log-names.ts";
import { listLogs } from "../../../src/service/logs.ts";
import { metricsText, scrape } from "../../../src/service/metrics-text.ts";
import { catalogueFields, EMPTY_CATALOGUE } from "../../../src/statemachine/catalogue.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const SIZE = "balsa_log_size_bytes";

function labelsIn(...text: Parameters<typeof parseMetrics>) {
  return parseMetrics(...text)
    .get(SIZE)
    ?.flatMap(({ labels }) => labels["log"] ?? []);
}

describe("the name of partition 0", () => {
  it("gets its number by an extension, but not in files and on the wire", async () => {
    const cluster = await SmallCluster.started(1);
    await cluster.topic("single", [0]);
    const [{ id }] = await cluster.topic("rides", [0]);
    const node = await cluster.leader();
    await cluster.until("it is open", () => node.named("rides")?.healthy === true);
    const log = node.logById(id);
    expect(labelsIn(metricsText(node.metrics()))).toEqual(["single", "rides"]);

    const settings = log.replica().settings.current();
    await cluster.result(node.catalogue.extend(id, settings, { partitions: 2 }));
    await cluster.until("it has grown", () => node.named("rides@1")?.healthy === true);

    const names = ["single", "rides@0", "rides@1"];
    expect(labelsIn(metricsText(node.metrics()))).toEqual(names);
    log.unexpected(new Error("a bug"));
    expect([log.trace()[0]?.log, log.trace().at(-1)?.log]).toEqual(["rides", "rides@0"]);

    const stored = ["single", "rides", "rides@1"];
    const { catalogue } = node.defaultLog.replica().state;
    expect(catalogueFields(catalogue)).toMatchObject({ logs: stored.map((name) => ({ name })) });
    const request = { brief: true, consistency: "CONSISTENCY_LOCAL" } as const;
    const context = cluster.host(node.nodeId).service?.context;
    const { logs } = await cluster.result(listLogs(context, request, undefined, {}));
    expect(logs.map(({ name }) => name)).toEqual(["default", ...stored]);

    const selected = (await cluster.result(scrape(node, [SIZE]))).join("");
    expect(labelsIn(selected)).toEqual(stored);
    expect(labelsIn(selected, catalogue.logs)).toEqual(names);
  });

  it("follows the logs on the disk while the catalogue lacks them, and outlasts them", () => {
    const names = new LogNames(() => EMPTY_CATALOGUE);
    const first = names.add({ id: "1-a", name: "rides" });
    expect(first.name).toBe("rides");

    names.add({ id: "2-a", name: "rides@1" });
    expect(first.name).toBe("rides@0");
    expect(names.idOf("rides@0")).toBe("1-a");

    for (const id of ["1-a", "2-a"]) names.remove(id);
    expect(first.name).toBe("rides@0");
    expect(names.idOf("rides@0")).toBeUndefined();
  });
});
