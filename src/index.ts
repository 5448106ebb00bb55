// oxlint-disable-next-line import/no-unassigned-import -- It must run before any class is defined.
import "./common/dispose-symbols.ts";
// oxlint-disable-next-line import/no-unassigned-import -- It must run before gRPC is loaded.
import "./wire/bundling.ts";

export * from "./client/index.ts";
