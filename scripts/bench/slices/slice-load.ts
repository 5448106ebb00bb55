/**
 * This program is the client of one benchmarked system. It stays connected between measurements. It
 * tells its parent when it is ready, and answers each of the parent's {@link SliceSteps}.
 * usage: slice-load TARGET_JSON WORKLOAD_JSON
 */
import type { PeerTarget } from "../peers/systems.ts";
import { prepare, type SliceSteps, type Workload } from "./workloads.ts";

const [target = "{}", workload = "{}"] = process.argv.slice(2);
process.once("disconnect", () => process.exit(0));
const steps = await prepare(JSON.parse(target) as PeerTarget, JSON.parse(workload) as Workload);
process.on("message", ([step, seconds]: [keyof SliceSteps, number]) => {
  void Promise.resolve(steps[step]?.(seconds)).then((result) => process.send?.(result ?? "done"));
});
process.send?.("ready");
