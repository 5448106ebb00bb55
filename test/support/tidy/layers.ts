import type { Fault } from "./fault.ts";
import { type Import, importsOf } from "./imports.ts";
import type { SourceFile } from "./source-file.ts";

/**
 * The folders and packages that a folder of `src/` may import. `types` allows only `import type`.
 */
interface Layer {
  readonly folders: readonly string[];
  readonly types?: readonly string[];
  /** The prefixes of the allowed packages. The linter checks the `node:` built-ins. */
  readonly packages?: readonly string[];
}

const GRPC = ["@grpc/", "grpc-health-check"];
const BELOW_RUNTIME = ["common", "raft", "storage", "statemachine", "wire", "answers", "transport"];

/** The layers of the source, lowest first. `cli` may import anything. */
export const LAYERS: Readonly<Record<string, Layer>> = {
  common: { folders: [] },
  raft: { folders: ["common"] },
  // The packages of AWS are optional, and are loaded only if a node uses them.
  storage: {
    folders: ["common"],
    types: ["raft"],
    packages: ["@aws-sdk/", "lru-cache", "lz4-wasm-nodejs"],
  },
  statemachine: { folders: ["common"], types: ["raft"] },
  wire: { folders: ["common"], packages: [...GRPC, "@opentelemetry/api", "protobufjs"] },
  answers: { folders: ["common", "wire"] },
  input: { folders: ["common", "wire"] },
  transport: { folders: ["common", "wire"], types: ["raft"], packages: GRPC },
  runtime: { folders: BELOW_RUNTIME, packages: ["lru-cache", "yaml", "zod"] },
  offline: { folders: [...BELOW_RUNTIME, "runtime"] },
  service: {
    folders: ["common", "wire", "answers", "input", "runtime"],
    types: ["statemachine"],
    packages: GRPC,
  },
  kafka: {
    folders: ["common", "wire", "runtime", "service"],
    types: ["statemachine"],
    packages: ["hysnappy"],
  },
  server: { folders: [...BELOW_RUNTIME, "runtime", "service", "kafka"], packages: ["pino"] },
  client: { folders: ["common", "wire", "answers", "input"], packages: GRPC },
  pino: { folders: ["common", "wire", "input", "client"] },
  sim: { folders: [...BELOW_RUNTIME, "runtime", "offline", "service", "kafka", "client"] },
  // The sandbox is a simulation; the page is drawn with preact.
  view: {
    folders: ["common", "wire", "answers", "sim"],
    packages: ["preact", "buffer", "pako", "@noble/hashes"],
  },
  maelstrom: { folders: [...BELOW_RUNTIME, "runtime"], packages: ["zod"] },
  chaos: {
    folders: [...BELOW_RUNTIME, "runtime", "server", "client", "sim"],
    packages: ["yaml", "zod"],
  },
  embedding: { folders: [...BELOW_RUNTIME, "runtime", "server", "client"] },
  testing: {
    folders: [...BELOW_RUNTIME, "runtime", "server", "client", "sim", "chaos", "embedding"],
  },
  // The package is optional, and only this entry loads it.
  testcontainers: {
    folders: ["common", "wire", "server", "client", "chaos", "testing"],
    types: ["embedding"],
    packages: ["testcontainers"],
  },
  labs: {
    folders: [...BELOW_RUNTIME, "runtime", "server", "sim", "chaos", "view", "cli"],
    packages: ["esbuild", "@grpc/grpc-js", "@grpc/proto-loader"],
  },
  "index.ts": { folders: ["common", "client", "wire"] },
};

/** The adapters for Node.js. The simulator has its own adapters in their place. */
const NODE_ADAPTER =
  /^src\/(storage\/system\/|transport\/grpc-|common\/system-|server\/|wire\/(grpc\/(grpc-|calls)|ports\/port-calls)|service\/(server|grpc-|http)|kafka\/(port|records\/compression)|client\/(client|index))/;

const INSIDE_CORE = /^src\/raft\/(?!index\.ts$)/;

/** Returns the first path segment below `src/`: a folder, or a file at the top. */
export function folderOf(path: string): string {
  return path.split("/")[1] ?? "";
}

function refusal(found: Import): string | undefined {
  const folder = folderOf(found.from);
  const layer = LAYERS[folder];

  // A lab replaces one file of rules, so it names that file.
  const isLabsRule = folder === "labs" && found.target?.startsWith("src/raft/rules/");
  if (folder !== "raft" && !isLabsRule && INSIDE_CORE.test(found.target ?? "")) {
    return "the core is imported through src/raft/index.ts";
  }

  if (folder === "cli") return undefined;
  if (layer === undefined) return `src/${folder} is not in the table of layers`;

  if (found.target === undefined) {
    const allowed = ["node:", ...(layer.packages ?? [])];
    const known = allowed.some((prefix) => found.specifier.startsWith(prefix));
    return known ? undefined : `${folder} may not import the package ${found.specifier}`;
  }

  if (!found.target.startsWith("src/")) return `src/ may not import ${found.target}`;
  const target = folderOf(found.target);
  if (folder === "sim" && NODE_ADAPTER.test(found.target)) {
    return `sim brings its own adapter in place of ${found.target}`;
  }

  if (target === folder || layer.folders.includes(target)) return undefined;
  if (layer.types?.includes(target)) {
    return found.typeOnly ? undefined : `${folder} may import only types from ${target}`;
  }
  return `${folder} may not import ${target}`;
}

/** Finds the imports that {@link LAYERS} does not allow. */
export function layerFaults(files: readonly SourceFile[]): readonly Fault[] {
  return files.flatMap(importsOf).flatMap((found) => {
    const sentence = refusal(found);
    return sentence === undefined ? [] : [{ path: found.from, line: found.line, sentence }];
  });
}
