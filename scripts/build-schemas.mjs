// Replaces dist/wire/schemas.js, which parses the files of proto/, by a module that holds them
// parsed. A bundler takes modules along, but no other files.
import { readdir, rename, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import protobuf from "protobufjs";

const root = resolve(import.meta.dirname, "..");
const folder = join(root, "proto");
const target = join(root, "dist/wire/schemas.js");

const files = (await readdir(folder, { recursive: true })).filter((name) =>
  name.endsWith(".proto"),
);
// As text: a process parses only the schemas that it uses.
const schemas = Object.fromEntries(
  files.toSorted().map((file) => [file, JSON.stringify(protobuf.loadSync(join(folder, file)))]),
);
const module = `// Made of proto/ by scripts/build-schemas.mjs.
const SCHEMAS = ${JSON.stringify(schemas, undefined, 2)};
export const schemaOf = (file) => JSON.parse(SCHEMAS[file]);
`;
// A program that starts meanwhile reads the old module or the new one.
await writeFile(`${target}.${process.pid}`, module);
await rename(`${target}.${process.pid}`, target);
