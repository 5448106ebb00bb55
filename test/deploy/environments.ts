import { readFileSync } from "node:fs";
import { parse, parseAllDocuments } from "yaml";

export type Environment = Readonly<Record<string, string>>;

/** The environment of each node that the Compose file starts, by the name of its service. */
export function composeEnvironments(): ReadonlyMap<string, Environment> {
  const text = readFileSync("deploy/compose.yaml", "utf8");
  const { services } = parse(text, { merge: true }) as {
    readonly services: Readonly<Record<string, { readonly environment: Environment }>>;
  };
  return new Map(Object.entries(services).map(([name, { environment }]) => [name, environment]));
}

interface StatefulSet {
  readonly kind: "StatefulSet";
  readonly spec: {
    readonly replicas: number;
    readonly template: {
      readonly spec: { readonly containers: readonly { readonly env: readonly Variable[] }[] };
    };
  };
}

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
}

/** The environment of each node that the Kubernetes manifest starts, by the name of its pod. */
export function kubernetesEnvironments(namespace = "default"): ReadonlyMap<string, Environment> {
  const documents = parseAllDocuments(readFileSync("deploy/kubernetes/balsa.yaml", "utf8"));
  const resources = documents.map((one) => one.toJS() as StatefulSet | { readonly kind: "other" });
  const set = resources.find((one) => one.kind === "StatefulSet");
  const variables = set?.spec.template.spec.containers[0]?.env ?? [];
  const pods = Array.from({ length: set?.spec.replicas ?? 0 }, (_, at) => `balsa-${at}`);
  return new Map(pods.map((pod) => [pod, environmentOf(variables, pod, namespace)]));
}

/**
 * Builds the environment as Kubernetes does, with fields of the pod and `$(NAME)` in later values.
 */
export function environmentOf(
  variables: readonly Variable[],
  pod: string,
  namespace: string,
): Environment {
  const fields: Environment = { "metadata.name": pod, "metadata.namespace": namespace };
  const made: Record<string, string> = {};
  for (const { name, value = "", valueFrom } of variables) {
    made[name] = fields[valueFrom?.fieldRef?.fieldPath ?? ""] ?? expand(value, made);
  }
  return made;
}

export function expand(text: string, environment: Environment): string {
  return text.replaceAll(/\$\((\w+)\)/g, (whole, name: string) => environment[name] ?? whole);
}
