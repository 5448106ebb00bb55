import type { Fault } from "./fault.ts";
import { type Import, importsOf } from "./imports.ts";
import type { SourceFile } from "./source-file.ts";

/** What a folder of `src/` may import: others of `src/` (`types`: `import type` only), packages. */
interface Layer {
  readonly folders: readonly string[];
  readonly types?: readonly string[];
  /** Packages by prefix. `node:` built-ins are the linter's business. */
  readonly packages?: readonly string[];
}

const GRPC = ["@grpc/", "grpc-health-check"];
const BELOW_RUNTIME = ["common", "raft", "storage", "statemachine", "wire", "transport"];

/** The table of the house: data flows down it, imports look up it. `cli` is free. */
export const LAYERS: Readonly<Record<string, Layer>> = {
  common: { folders: [] },
  raft: { folders: ["common"] },
  // Optional packages, loaded only where a node uses them.
  storage: { folders: ["common"], types: ["raft"], packages: ["@aws-sdk/"] },
  statemachine: { folders: ["common"], types: ["raft"] },
  wire: { folders: ["common"], packages: [...GRPC, "@opentelemetry/api", "protobufjs"] },
  transport: { folders: ["common", "wire"], types: ["raft"], packages: GRPC },
  runtime: { folders: BELOW_RUNTIME, packages: ["yaml", "zod"] },
  service: { folders: ["common", "wire", "runtime"], types: ["statemachine"], packages: GRPC },
  server: { folders: [...BELOW_RUNTIME, "runtime", "service"], packages: ["pino"] },
  client: { folders: ["common", "wire"], packages: GRPC },
  sim: { folders: [...BELOW_RUNTIME, "runtime", "service", "client"] },
  // The sandbox is a simulation; the page is drawn with preact.
  view: {
    folders: ["common", "wire", "sim"],
    packages: ["preact", "buffer", "pako", "@noble/hashes"],
  },
  maelstrom: { folders: [...BELOW_RUNTIME, "runtime"], packages: ["zod"] },
  chaos: {
    folders: [...BELOW_RUNTIME, "runtime", "server", "client", "sim"],
    packages: ["yaml", "zod"],
  },
  // What programs import that run nodes themselves, real or simulated.
  embedding: { folders: [...BELOW_RUNTIME, "runtime", "server", "client", "sim"] },
  "index.ts": { folders: ["client", "wire"] },
};

/** Files that touch the simulation; the simulator brings its own in their place. */
const NODE_ADAPTER =
  /^src\/(storage\/node-|transport\/grpc-|common\/system-|server\/|wire\/(grpc\/(grpc-|calls)|ports\/port-calls)|service\/(server|grpc-|http)|client\/(client|index))/;

/** First path segment below `src/`: the folder, or the file itself at the top. */
export function folderOf(path: string): string {
  return path.split("/")[1] ?? "";
}

function refusal(found: Import): string | undefined {
  const folder = folderOf(found.from);
  const layer = LAYERS[folder];
  if (folder === "cli") return undefined;
  if (layer === undefined) return `src/${folder} is not in the table of layers`;
  if (found.target === undefined) {
    const allowed = ["node:", ...(layer.packages ?? [])];
    const known = allowed.some((prefix) => found.specifier.startsWith(prefix));
    return known ? undefined : `${folder} may not import the package ${found.specifier}`;
  }
  if (!found.target.startsWith("src/")) return `src/ may not import ${found.target}`;
  const target = folderOf(found.target);
  if (folder === "sim" && NODE_ADAPTER.test(found.target))
    return `sim brings its own adapter in place of ${found.target}`;
  if (target === folder || layer.folders.includes(target)) return undefined;
  if (layer.types?.includes(target))
    return found.typeOnly ? undefined : `${folder} may import only types from ${target}`;
  return `${folder} may not import ${target}`;
}

/** Imports that the table does not allow. */
export function layerFaults(files: readonly SourceFile[]): readonly Fault[] {
  return files.flatMap(importsOf).flatMap((found) => {
    const sentence = refusal(found);
    return sentence === undefined ? [] : [{ path: found.from, line: found.line, sentence }];
  });
}
