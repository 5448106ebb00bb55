import { fstatSync } from "node:fs";
import { defineCommand } from "../command.ts";
import { saveCompileCache } from "../compile-cache.ts";
import { openFileLimit } from "../../server/process-metrics.ts";
import { loadConfig } from "../../server/node-config.ts";
import { configFlags, configFlagsIn } from "../arguments/config-flags.ts";
import { exitBecause, exitOnUnexpected, stopRequests } from "../node-exit.ts";

export const logFormatFlag = {
  "log-format": {
    choices: ["auto", "json", "human"],
    default: "auto",
    describe: "Format of the log; auto: words on a terminal, else JSON lines",
  },
} as const;

export const start = defineCommand({
  details:
    "Settings come from flags, then BALSA_* variables, then --config, then defaults; `balsa\n" +
    "config print` shows the result. With --data-dir alone it is a cluster of one, on this\n" +
    "machine only. The log of the node goes to stdout. SIGTERM and Ctrl-C stop it gracefully.",
  flags: { ...logFormatFlag, ...configFlags },
  examples: [
    ["start --data-dir data/solo", "a cluster of one"],
    ["start --config cluster/n1.yaml", "a node of the local cluster"],
    ["start --config n1.yaml --segment-bytes 64KiB", "with one setting changed"],
  ],
  async run(args) {
    // The limit is checked first, because loading the node's modules opens files too.
    const { portLimits } = await import("../../wire/ports/port-limits.ts");
    const limits = portLimits(openFileLimit());

    const { runNode } = await import("../../server/node-process.ts");
    const { openNodeLogger } = await import("../../server/node-logger.ts");

    const resolved = await loadConfig(configFlagsIn(args));
    const format = writesToSupervisor() ? "json" : args.logFormat;
    const logger = openNodeLogger(resolved.config.node.nodeId, format);
    exitOnUnexpected(logger);
    saveCompileCache();

    const running = await runNode(resolved, { limits, logger, halt: exitBecause });

    process.exitCode = await stopRequests();
    await running.close();
    // Sockets that peers keep half open would delay the exit by seconds.
    process.exit();
  },
});

/**
 * The supervisor needs JSON, whatever the Procfile asks for, and prints words itself. Its pipes are
 * sockets, unlike those of a line that sends its output elsewhere.
 */
function writesToSupervisor(): boolean {
  return process.env["BALSA_SUPERVISED"] !== undefined && fstatSync(1).isSocket();
}
