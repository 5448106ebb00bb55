// oxlint-disable-next-line import/no-unassigned-import -- It must run before gRPC is loaded.
import "./wire/bundling.ts";

export * from "./client/index.ts";
