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
const BELOW_REPLICA = ["common", "raft", "storage", "statemachine", "wire", "transport"];
const OF_A_NODE = [...BELOW_REPLICA, "replica", "features", "node"];
const [SIM, CHAOS] = ["testing/sim", "testing/chaos"];

/** The layers of the source, lowest first. `cli` may import anything. */
export const LAYERS: Readonly<Record<string, Layer>> = {
  common: { folders: [] },
  raft: { folders: ["common"] },
  // The packages of AWS are optional, and are loaded only if a node uses them.
  storage: {
    folders: ["common"],
    types: ["raft"],
    packages: ["@aws-sdk/", "@platformatic/wasm-utils", "lru-cache"],
  },
  statemachine: { folders: ["common"], types: ["raft"] },
  wire: { folders: ["common"], packages: [...GRPC, "@opentelemetry/api", "protobufjs"] },
  transport: { folders: ["common", "wire"], types: ["raft"], packages: GRPC },
  replica: { folders: BELOW_REPLICA, packages: ["lru-cache"] },
  features: { folders: [...BELOW_REPLICA, "replica"], packages: ["lru-cache"] },
  node: { folders: OF_A_NODE, packages: ["yaml", "zod"] },
  backups: { folders: [...OF_A_NODE, "client"] },
  service: {
    folders: ["common", "wire", "replica", "features", "node"],
    types: ["statemachine"],
    packages: GRPC,
  },
  kafka: {
    folders: ["common", "wire", "replica", "features", "node", "service"],
    types: ["statemachine"],
    packages: ["hysnappy"],
  },
  server: { folders: [...OF_A_NODE, "service", "kafka"], packages: ["pino"] },
  client: { folders: ["common", "wire"], packages: GRPC },
  embedding: { folders: [...OF_A_NODE, "server", "client"] },
  [SIM]: { folders: [...OF_A_NODE, "backups", "service", "kafka", "client"] },
  [CHAOS]: { folders: [...OF_A_NODE, "server", "client", SIM], packages: ["yaml", "zod"] },
  "testing/maelstrom": { folders: OF_A_NODE, packages: ["zod"] },
  testing: { folders: [...OF_A_NODE, "server", "client", SIM, CHAOS, "embedding"] },
  // The package is optional, and only this entry loads it.
  "testing/testcontainers": {
    folders: ["common", "wire", "server", "client", CHAOS, "testing"],
    types: ["embedding"],
    packages: ["testcontainers"],
  },
  // The sandbox is a simulation; the page is drawn with preact.
  view: {
    folders: ["common", "wire", SIM],
    packages: ["preact", "buffer", "pako", "@noble/hashes"],
  },
  labs: {
    folders: [...OF_A_NODE, "server", SIM, CHAOS, "view", "cli"],
    packages: ["esbuild", "@grpc/grpc-js", "@grpc/proto-loader"],
  },
  "index.ts": { folders: ["common", "client", "wire"] },
};

/** The adapters for Node.js. The simulator has its own adapters in their place. */
const NODE_ADAPTER =
  /^src\/(storage\/system\/|transport\/grpc-|common\/system-|server\/|wire\/(grpc\/(grpc-|calls)|ports\/port-calls)|service\/(server|grpc-|http)|kafka\/(port|records\/compression)|client\/(client|index))/;

const INSIDE_CORE = /^src\/raft\/(?!index\.ts$)/;

/** Returns the layer of a file: a folder of `src/` or of `src/testing/`, or a file at the top. */
export function layerOf(path: string): string {
  const [, folder = "", inner] = path.split("/");
  return `${folder}/${inner}` in LAYERS ? `${folder}/${inner}` : folder;
}

function refusal(found: Import): string | undefined {
  const folder = layerOf(found.from);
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
  const target = layerOf(found.target);
  if (folder === SIM && NODE_ADAPTER.test(found.target)) {
    return `the simulator replaces ${found.target}`;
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
