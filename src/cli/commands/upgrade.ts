import { clusterFlags, withClient } from "../connection/cluster-client.ts";
import { defineCommand } from "../command.ts";
import { printObject } from "../output/output.ts";

export const upgrade = defineCommand({
  details:
    "Raises the cluster version after every node runs a newer Balsa. From then on the log may\n" +
    "hold new kinds of entries, which the older program cannot read. Until then every node can\n" +
    "go back. A new cluster begins with the newest version. `status` shows it.\n" +
    "The command waits until every log is raised, and names the logs that are not.",
  flags: clusterFlags,
  examples: [["upgrade", "once every node runs the newer program"]],
  async run(args) {
    const { clusterVersion } = await withClient(args, ({ admin }) => admin.upgrade());
    await printObject(args.writeOut, { clusterVersion }, `cluster version ${clusterVersion}`);
  },
});
