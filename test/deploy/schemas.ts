import { Deployment } from "kubernetes-models/apps/v1/Deployment";
import { CronJob } from "kubernetes-models/batch/v1/CronJob";
import { PersistentVolumeClaim } from "kubernetes-models/v1/PersistentVolumeClaim";
import { StatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
import { PodDisruptionBudget } from "kubernetes-models/policy/v1/PodDisruptionBudget";
import { Service } from "kubernetes-models/v1/Service";

const KINDS = {
  CronJob,
  Deployment,
  PersistentVolumeClaim,
  PodDisruptionBudget,
  Service,
  StatefulSet,
};

/** Validates a resource, and returns the unknown fields, which the schema's validator ignores. */
export function validated<Resource extends object>(resource: Resource): readonly string[] {
  const { kind } = resource as { readonly kind: keyof typeof KINDS };
  const unknown = new Set<string>();
  const watched = (value: unknown, path: string): unknown => {
    if (typeof value !== "object" || value === null) return value;
    const children = Object.entries(value).map(([key, child]) => {
      unknown.add(`${path}.${key}`);
      return [key, watched(child, `${path}.${key}`)] as const;
    });
    const copy = Array.isArray(value)
      ? children.map(([, child]) => child)
      : Object.fromEntries(children);
    return new Proxy(copy, {
      get(target, key) {
        unknown.delete(`${path}.${String(key)}`);
        return Reflect.get(target, key) as unknown;
      },
    });
  };
  KINDS[kind].prototype.validate.call(watched(resource, kind));
  return [...unknown];
}
