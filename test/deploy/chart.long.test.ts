import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";
import { validated } from "./schemas.ts";

interface Resource {
  readonly apiVersion: string;
  readonly kind: string;
  readonly spec: Readonly<Record<string, unknown>>;
}

const ALL = "--values=test/deploy/all-values.yaml";

function helm(...words: readonly string[]): string {
  return execFileSync("helm", words, { encoding: "utf8", stdio: "pipe" });
}

function render(...flags: readonly string[]): readonly Resource[] {
  const text = helm("template", "audit", "deploy", ...flags);
  return parseAllDocuments(text).map((one) => one.toJS() as Resource);
}

/** Returns the pod templates of the nodes, the admin pod and the backups. */
function podsOf(...flags: readonly string[]) {
  const resources = render(...flags);
  const spec = (kind: string) => resources.find((one) => one.kind === kind)?.spec;
  const job = spec("CronJob")?.["jobTemplate"] as Resource | undefined;
  return [spec("StatefulSet"), spec("Deployment"), job?.spec].map((one) => one?.["template"]);
}

function notesOf(...flags: readonly string[]): string {
  return helm("install", "audit", "deploy", "--dry-run=client", ...flags).split("NOTES:")[1] ?? "";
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

  it("adds pods without outdating the running ones", () => {
    const three = specOf("StatefulSet");
    expect(specOf("StatefulSet", "--set=replicas=5")).toEqual({ ...three, replicas: 5 });
  });

  it("refuses fewer pods than founders, unless all pods are stopped", () => {
    expect(() => render("--set=replicas=1")).toThrow("set founders instead");
    expect(specOf("StatefulSet", "--set=founders=1")).toMatchObject({ replicas: 1 });
    expect(specOf("StatefulSet", "--set=replicas=0")).toMatchObject({ replicas: 0 });
  });

  it.each([
    ["--set=replicas=", "/replicas"],
    ["--set=replicas=five", "/replicas"],
    ["--set=founders=0", "/founders"],
    ["--set=image.tag=1", "/image"],
    ["--set=image=balsa:", "/image"],
    ["--set=image=https://example.com/balsa:1", "/image"],
    ["--set=storage=", "/storage"],
    ["--set=storage=20", "/storage"],
    ["--set=resources.limits.memory=512m", "/resources/limits/memory"],
    ["--set=backup.schedule=@daily,backup.folder=../x", "/backup/folder"],
    ["--set-string=maintenance=false", "/maintenance"],
    ["--set=backup.schedule=@daily,backup.keep=0", "/backup/keep"],
  ])("refuses %s, and names the value", (flag, value) => {
    expect(() => render(flag)).toThrow(`at '${value}'`);
  });

  it("reads numbers and switches that are given as strings", () => {
    const typed = render("--set=founders=1,replicas=2,maintenance=true");

    const strings = "founders=1,replicas=2,maintenance=true,separateMachines=false";
    expect(render(`--set-string=${strings},monitoring.rules=false`)).toEqual(typed);
  });

  it("warns of each unknown value, and of no known one", () => {
    const notes = notesOf(ALL, "--set=replicaCount=5,backup.shedule=@daily");

    expect(notes.match(/no value "[^"]*"/g)).toEqual([
      'no value "backup.shedule"',
      'no value "replicaCount"',
    ]);
  });

  it("still installs with values that an earlier chart ignored, or took as they were", () => {
    const image = `localhost:5000/a/b_c:v1.2@sha256:${"0".repeat(64)}`;
    const values = `--set=image=${image},storage=1.5Ti,podSecurityContext.runAsUser=0`;

    expect(podsOf(values)[0]).toHaveProperty("spec.securityContext.runAsNonRoot", false);
    expect(notesOf("--set=podAnnotations=text")).toContain("podAnnotations is not a map");

    const odd = "resources.limits.memory=1288490188800m,backup.schedule=@daily,backup.folder=null";
    expect(podsOf(`--set=${odd}`)).toHaveLength(3);
  });

  it.each([
    ["backup.folder=20270103", 'backup.folder is not text, so the chart uses "2.0270103e+07"'],
    ["backup.folder=null", 'backup.folder is not text, so the chart uses "<nil>"'],
    ["backup.storageClass=1.10", 'backup.storageClass is not text, so the chart uses "1.1"'],
    ["storageClass=1e3", 'storageClass is not text, so the chart uses "1000"'],
    ["podAnnotations.version=1.10", '"version" is a number, so the chart uses "1.1"'],
  ])("warns that %s is not used as it was written", (value, warning) => {
    expect(notesOf(ALL, `--set-json=${value}`)).toContain(warning);
  });

  it("keeps the folder that a number has always given, and does not warn of text", () => {
    const [, , backup] = podsOf(ALL, "--set-json=backup.folder=20270103");
    expect(JSON.stringify(backup)).toContain('"/backups/2.0270103e+07"');

    expect(notesOf(ALL, "--set-string=backup.folder=20270103")).not.toContain("WARNING");
  });

  it("warns a cluster that has grown of a rollback", () => {
    expect(notesOf("--set=replicas=5")).toContain("A rollback");
    expect(notesOf()).not.toContain("A rollback");
  });

  it("places and confines all pods as the values say", () => {
    const pods = podsOf(ALL);

    const spec = {
      nodeSelector: { pool: "logs" },
      tolerations: [{ key: "dedicated", operator: "Exists" }],
      securityContext: { runAsNonRoot: true, fsGroup: 2000 },
      containers: [
        { securityContext: { readOnlyRootFilesystem: false, allowPrivilegeEscalation: false } },
      ],
    };
    expect(pods).toMatchObject([{ spec }, { spec }, { spec }]);
    expect(JSON.stringify(pods)).not.toMatch(/runAsUser|runAsGroup/);
  });

  it("gives volumes and annotations only to the nodes", () => {
    const [nodes, ...others] = podsOf(ALL);

    expect(nodes).toHaveProperty(["metadata", "annotations"], { "example.com/port": "7301" });
    expect(nodes).toHaveProperty("spec.volumes.1.secret.secretName", "keys");
    expect(nodes).toHaveProperty("spec.containers.0.volumeMounts.2.mountPath", "/keys");
    expect(JSON.stringify(others)).not.toMatch(/keys|example/);
  });

  it("replaces the scheduler's own spreading only if the values have constraints", () => {
    expect(podsOf()[0]).not.toHaveProperty("spec.topologySpreadConstraints");
    expect(podsOf(ALL)[0]).toHaveProperty("spec.topologySpreadConstraints.0.topologyKey", "rack");
  });

  it("passes the folder of the backups as an argument, and not as a part of the script", () => {
    const [, , backups] = podsOf(ALL, "--set=backup.folder=it's new");

    expect(backups).toHaveProperty("spec.containers.0.command.4", "/backups/it's new");
  });

  it("names the limit if the release gives a node too long a name", () => {
    expect(helm("template", "a".repeat(30), "deploy")).toContain("StatefulSet");
    expect(() => helm("template", "a".repeat(31), "deploy")).toThrow("at most 32 characters");
  });
});
