/**
 * Lets the client run in a program's bundle, away from `node_modules`. The package's entry imports
 * this module before any other.
 */
// oxlint-disable-next-line import/no-unassigned-import -- It must run before any class is defined.
import "../common/missing-globals.ts";
import { createRequire } from "node:module";
import * as openTelemetry from "@opentelemetry/api";
import { traceWith } from "./tracing.ts";

// OpenTelemetry is imported here because a bundler follows only imports.
traceWith(openTelemetry);

// grpc-js is CommonJS and requires Node's own modules. In an ESM bundle, esbuild gives it a
// `require` that calls the global one, and throws if there is none. The call below fails only in
// such a bundle.
if (typeof require === "function") {
  try {
    require("node:os");
  } catch {
    globalThis.require = createRequire(import.meta.url);
  }
}
