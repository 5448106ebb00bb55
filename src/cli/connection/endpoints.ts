import { readFileSync } from "node:fs";
import { InvalidValue, parseAddress } from "../../runtime/config/quantity.ts";
import { invalidValue } from "../failure.ts";

/**
 * The supervisor of a local cluster writes this file, relative to the directory of its Procfile.
 */
const CLUSTER_FILE = "data/cluster.json";

const DEFAULT_ENDPOINTS = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"];

/**
 * Returns the endpoints from the first source that has them: the flag, `BALSA_ENDPOINTS`, the file
 * of the local cluster, or the default ports.
 */
export function resolveEndpoints(flag: string | undefined): readonly string[] {
  if (flag !== undefined) return parseEndpoints("--endpoints", flag);
  const variable = process.env["BALSA_ENDPOINTS"];
  if (variable !== undefined && variable !== "") return parseEndpoints("BALSA_ENDPOINTS", variable);
  return endpointsOfLocalCluster() ?? DEFAULT_ENDPOINTS;
}

function parseEndpoints(name: string, text: string): readonly string[] {
  try {
    return text.split(",").map(parseAddress);
  } catch (error) {
    if (error instanceof InvalidValue) throw invalidValue(name, error.message);
    throw error;
  }
}

function endpointsOfLocalCluster(): readonly string[] | undefined {
  const { endpoints = [] } = localClusterFile();
  return endpoints.length > 0 ? endpoints : undefined;
}

/** Returns the node names of the local cluster, for shell completion. */
export function localNodeNames(): readonly string[] {
  return (localClusterFile().nodes ?? []).map(({ name }) => name);
}

function localClusterFile(): {
  readonly endpoints?: readonly string[];
  readonly nodes?: readonly { readonly name: string }[];
} {
  try {
    return JSON.parse(readFileSync(CLUSTER_FILE, "utf8")) as object;
  } catch {
    // No cluster was started here.
    return {};
  }
}
