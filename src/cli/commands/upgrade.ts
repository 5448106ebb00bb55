import { clusterFlags, withClient } from "../connection/cluster-client.ts";
import { defineCommand } from "../command.ts";
import { printObject } from "../output/output.ts";
import { say } from "../output/terminal.ts";

/** Each call waits three seconds for the verification of the keys. */
const MAX_CALLS = 10;

export const upgrade = defineCommand({
  details:
    "Raises the cluster version after every node runs a newer Balsa. From then on the log may\n" +
    "hold new kinds of entries, which the older program cannot read. Until then every node can\n" +
    "go back. A new cluster begins with the newest version. `status` shows it.\n" +
    "The command waits until every log is raised, and names the logs that are not.\n" +
    "Compacted and indexed topics get key.routing=hash. The command names those that cannot.",
  flags: clusterFlags,
  examples: [["upgrade", "once every node runs the newer program"]],
  async run(args) {
    const result = await withClient(args, async ({ admin }) => {
      for (let calls = 1; ; calls++) {
        const answer = await admin.upgrade();
        if (answer.unverifiedTopics.length === 0 || calls === MAX_CALLS) return answer;
      }
    });
    await printObject(args.writeOut, result, `cluster version ${result.clusterVersion}`);

    if (result.topicsWithAnyRouting.length > 0) {
      say(`balsa: these topics have key.routing=any: ${result.topicsWithAnyRouting.join(", ")}`);
      say(ANY_ROUTING);
    }
    if (result.unverifiedTopics.length > 0) {
      const topics = result.unverifiedTopics.join(", ");
      say(`balsa: the keys of ${topics} are still being verified; \`balsa upgrade\` waits again`);
    }
  },
});

const ANY_ROUTING =
  "balsa: a Kafka client has created them, or a key is not in the partition of its hash; so " +
  "Balsa's calls by key must name a partition, and the tombstones of clients up to 0.13.0 may " +
  "miss their keys (docs/reference/keys-and-values.md#keys-in-a-topic)";
