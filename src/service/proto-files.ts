// Reads the files of `proto/`, for gRPC reflection. The client must not import this module, because
// a bundler would look for that folder.
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import type * as loaderLibrary from "@grpc/proto-loader";
import type { Options, PackageDefinition } from "@grpc/proto-loader";
import { ADMIN_PROTO, DECODING, LOG_PROTO } from "../wire/protos.ts";

/** Loads `@grpc/proto-loader` on demand, because most processes never need it. */
export function protoLoader(): typeof loaderLibrary {
  return createRequire(import.meta.url)("@grpc/proto-loader") as typeof loaderLibrary;
}

/** Loads a file by its path below `proto/` or by its full path. Clients use `schemaOf` instead. */
export function loadProto(file: string, options: Options = {}): PackageDefinition {
  const root = fileURLToPath(new URL("../../proto/", import.meta.url));
  return protoLoader().loadSync(resolve(root, file), { ...DECODING, ...options });
}

/** Loads the public files for gRPC reflection, with the names of their fields unchanged. */
export function publicPackages(): PackageDefinition {
  const keepCase = true;
  return { ...loadProto(LOG_PROTO, { keepCase }), ...loadProto(ADMIN_PROTO, { keepCase }) };
}
