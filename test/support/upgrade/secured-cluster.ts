// A cluster with TLS, rights, lz4, a remote storage and all ports, which may also get a key.
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect } from "vitest";
import type { Client } from "../../../src/index.ts";
import { ProcessCluster } from "../../../src/testing/chaos/process-cluster.ts";
import {
  type ConfigOptions,
  configureInitialNodes,
  type IdentityFiles,
} from "../../../src/testing/chaos/process-config.ts";
import { balsa } from "../../cli/run-balsa.ts";
import type { Library } from "../previous-release.ts";
import { STEADY_LEADER } from "../steady-leader.ts";
import { LONG_RETRY } from "../until.ts";

export const TOKEN = "the token of the shop";

/** A segment fills within a few dozen records, so each release meets checkpoints of the other. */
const SEGMENT_BYTES = "8KiB";
const ACCESS = {
  clients: { admin: ["admin", "read:*", "append:*"] },
  tokens: {
    shop: { rights: ["append:*"], sha256: createHash("sha256").update(TOKEN).digest("hex") },
  },
};

/** Configures three nodes, and starts none. `program` makes the certificates. */
export async function securedCluster(directory: string, program: string): Promise<ProcessCluster> {
  const words = ["certs", "create", "n1", "n2", "n3", "--client", "admin"];
  const made = await balsa([...words, "--dir", join(directory, "certs")], { program });
  expect(made).toMatchObject({ code: 0 });

  writeFileSync(join(directory, "access.yaml"), JSON.stringify(ACCESS));
  mkdirSync(storeOf({ directory }));
  return ProcessCluster.create({ ...configOf(directory), directory });
}

/** Gives the nodes an encryption key, which they read at their next start. */
export function addKey({ directory, nodes }: ProcessCluster): void {
  const path = join(directory, "keys");
  writeFileSync(path, "5a".repeat(32), { mode: 0o600 });
  configureInitialNodes(nodes, configOf(directory, { "encryption.key.file": path }));
}

export function storeOf({ directory }: Pick<ProcessCluster, "directory">): string {
  return join(directory, "store");
}

function configOf(directory: string, more: ConfigOptions["settings"] = {}): ConfigOptions {
  const settings = {
    "access.file": join(directory, "access.yaml"),
    "log.compression.type": "lz4",
    "remote.storage.location": storeOf({ directory }),
    ...STEADY_LEADER,
    ...more,
  };
  const certificates = join(directory, "certs");
  return { certificates, http: true, kafka: true, segmentBytes: SEGMENT_BYTES, settings };
}

export function connectTo({ endpoints, tls }: ProcessCluster, library: Library): Promise<Client> {
  const timeLimit = { timeoutMs: LONG_RETRY.maxElapsedMs };
  return library.connect({ endpoints, tls, retry: LONG_RETRY }, timeLimit);
}

/** Appends over HTTPS. Without the header `authorization`, the caller shows a certificate. */
export async function post(
  cluster: ProcessCluster,
  nodeId: string,
  path: string,
  body: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<{ readonly status: number | undefined; readonly answer: unknown }> {
  const files = cluster.tls as IdentityFiles;
  const [ca, cert, key] = [files.ca, files.cert, files.key].map((file) => readFileSync(file));
  const identity = "authorization" in headers ? {} : { cert, key };
  const options = { method: "POST", agent: false, headers, ca, ...identity };

  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const url = `https://${cluster.node(nodeId).http}${path}`;
    request(url, options, resolve).on("error", reject).end(body);
  });
  return { status: response.statusCode, answer: JSON.parse(await text(response)) };
}
