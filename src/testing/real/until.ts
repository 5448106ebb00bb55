import { rejectUnknownOptions } from "../../client/usage-warnings.ts";
import { LogError } from "../../common/errors.ts";
import type { StateCallOptions } from "../../embedding/state-machine.ts";
import { checkCondition, checkDuration, DEFAULT_TIMEOUT_MS } from "../arguments.ts";
import type { Cluster } from "../cluster.ts";

const POLL_MS = 20;

/** Waits in real time until the condition is true. @throws LogError TIMEOUT */
export async function until(
  cluster: Pick<Cluster, "sleep">,
  condition: () => unknown,
  options: StateCallOptions,
): Promise<void> {
  checkCondition(condition);
  rejectUnknownOptions("cluster.until()", options, { timeoutMs: true });
  const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  checkDuration("timeoutMs", timeoutMs);

  const startMs = performance.now();
  while (!(await condition())) {
    if (performance.now() - startMs >= timeoutMs) {
      throw new LogError("TIMEOUT", `${String(condition)} is not true within ${timeoutMs} ms`, {
        hint: "if it needs longer, give the option timeoutMs",
      });
    }
    await cluster.sleep(POLL_MS);
  }
}
