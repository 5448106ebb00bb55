import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { validated } from "./schemas.ts";

interface Resource {
  readonly apiVersion: string;
  readonly kind: string;
  readonly spec: Readonly<Record<string, unknown>>;
}

const ALL = "--values=test/deploy/all-values.yaml";

function render(...flags: readonly string[]): readonly Resource[] {
  const words = ["template", "audit", "deploy", ...flags];
  const text = execFileSync("helm", words, { encoding: "utf8", stdio: "pipe" });
  return parseAllDocuments(text).map((one) => one.toJS() as Resource);
}

function specOf(kind: string, ...flags: readonly string[]): Resource["spec"] | undefined {
  return render(...flags).find((one) => one.kind === kind)?.spec;
}

describe("the Helm chart", () => {
  it("is the source of the manifest, which scripts/kubernetes-manifest.sh prints", () => {
    const printed = execFileSync("scripts/kubernetes-manifest.sh", { encoding: "utf8" });
    expect(readFileSync("deploy/kubernetes/balsa.yaml", "utf8")).toBe(printed);
  });

  it("makes valid resources with the name of the release", () => {
    const builtIn = render(ALL).filter(({ apiVersion }) => !apiVersion.startsWith("monitoring."));
    expect(builtIn).toHaveLength(6);
    expect(builtIn.flatMap(validated)).toEqual([]);
    expect(JSON.stringify(builtIn)).not.toMatch(/balsa[-.]|"app":"balsa/);
  });

  it("has exactly the alert rules of their file", () => {
    const rules = readFileSync("deploy/prometheus/balsa.rules.yaml", "utf8");
    expect(specOf("PrometheusRule", ALL)).toEqual(parse(rules));
  });

  it("adds pods without outdating the running ones", () => {
    const three = specOf("StatefulSet");
    expect(specOf("StatefulSet", "--set=replicas=5")).toEqual({ ...three, replicas: 5 });
  });

  it("refuses fewer pods than founders, unless all pods are stopped", () => {
    expect(() => render("--set=replicas=1")).toThrow("set founders instead");
    expect(specOf("StatefulSet", "--set=founders=1")).toMatchObject({ replicas: 1 });
    expect(specOf("StatefulSet", "--set=replicas=0")).toMatchObject({ replicas: 0 });
  });
});
