import type { Admin } from "../../client/admin/admin.ts";
import type { ClusterMember, MemberChange } from "../../client/admin/members.ts";
import { type ClusterArguments, clusterFlags, withClient } from "../connection/cluster-client.ts";
import { defineCommand, type OutputArguments } from "../command.ts";
import { EXIT } from "../failure.ts";
import { noteOn } from "../members/member-text.ts";
import { membersAfterChange, untilLeft, untilVoter } from "../members/until-changed.ts";
import { asTable, printObject, printRows } from "../output/output.ts";
import { say, sayWhileWaiting } from "../output/terminal.ts";
import { onCtrlC } from "../stop-signals.ts";

const nodePositional = {
  node: { required: true, describe: "Name of the node, such as n4" },
} as const;

const peerPositionals = {
  ...nodePositional,
  peer: { required: true, describe: "host:port where the other nodes reach it" },
} as const;

const changeFlags = {
  "dry-run": {
    type: "boolean",
    describe: "Change nothing: show the majority, and how many voters may fail, before and after",
  },
  ...clusterFlags,
} as const;

interface ChangeArguments extends ClusterArguments, OutputArguments {
  readonly dryRun: boolean;
}

async function printMembers(
  { writeOut }: OutputArguments,
  members: readonly ClusterMember[],
): Promise<void> {
  await printRows(writeOut, members, [
    { header: "NODE", value: ({ nodeId }) => nodeId },
    { header: "ROLE", value: ({ role }) => role },
    { header: "CLIENTS", value: ({ clientAddress }) => clientAddress },
    { header: "PEERS", value: ({ peerAddress }) => peerAddress },
    { header: "NOTE", value: noteOn },
  ]);
}

/** What a command waits for after the leader has accepted its change. */
interface Awaited {
  /** Whether to wait until the node is a voter. */
  readonly promotes?: boolean;
  /** The voter whose place the node takes. The command waits until that voter has left. */
  readonly replaces?: string;
}

/** Makes a membership change that concerns `nodeId`. With --dry-run, only shows its effect. */
async function change(
  args: ChangeArguments,
  nodeId: string,
  make: (admin: Admin, options: { readonly dryRun: boolean }) => Promise<MemberChange>,
  { promotes = false, replaces }: Awaited = {},
): Promise<void> {
  await withClient(args, async (client) => {
    const { admin } = client;
    if (!args.dryRun) onCtrlC(() => leaveChange(nodeId));
    const notice = sayWhileWaiting(() => "`balsa members list` shows how far the change is");
    const done = await make(admin, { dryRun: args.dryRun }).finally(notice[Symbol.dispose]);

    for (const warning of done.warnings) say(`warning: ${warning}`);
    const isPromised = promotes && !done.before.voters.includes(nodeId);
    if (!done.changes && !isPromised) say(`nothing to change: ${standingOf(done, nodeId)}`);
    if (args.dryRun) return printObject(args.writeOut, done, effectText(done));

    if (promotes) await untilVoter(client, nodeId, args.timeout);
    const members =
      replaces === undefined
        ? await membersAfterChange(admin)
        : await untilLeft(admin, replaces, args.timeout);
    await printMembers(args, members);
  });
}

/** Exits after Ctrl-C. This ends only the waiting, because the leader carries out the change. */
function leaveChange(nodeId: string): never {
  say(`\ninterrupted; the change of ${nodeId} may go on: \`balsa members list\` shows it`);
  process.exit(EXIT.interrupted);
}

function standingOf({ before }: MemberChange, nodeId: string): string {
  if (before.voters.includes(nodeId)) return `${nodeId} is a voter`;
  return before.learners.includes(nodeId) ? `${nodeId} is a learner` : `${nodeId} is not a member`;
}

function effectText({ after, before }: MemberChange): string {
  const names = (nodes: readonly string[]) => nodes.join(" ") || "-";
  const rows = [
    { what: "voters", now: names(before.voters), next: names(after.voters) },
    { what: "learners", now: names(before.learners), next: names(after.learners) },
    { what: "majority", now: before.majority, next: after.majority },
    { what: "may fail", now: before.failures, next: after.failures },
  ];
  return asTable(rows, [
    { header: "", value: ({ what }) => what },
    { header: "BEFORE", value: ({ now }) => now },
    { header: "AFTER", value: ({ next }) => next },
  ]);
}

export const list = defineCommand({
  details:
    "Voters elect the leader and decide what is committed. Learners only get the log: the note\n" +
    "says what they lack, how fast it arrives, and how long that will take.",
  flags: clusterFlags,
  examples: [["members list", "who belongs to the cluster"]],
  async run(args) {
    await printMembers(args, await withClient(args, ({ admin }) => admin.members()));
  },
});

export const add = defineCommand({
  details:
    "Adds a node as a learner: it gets the log and does not vote. Start it with --join before\n" +
    "or after this. The members call it at this address, and only there learn its disk and\n" +
    "where clients reach it. `members promote` makes it a voter. It may also stay a learner for\n" +
    "good: clients can read from it, and it does not delay appends.",
  positionals: peerPositionals,
  flags: {
    "auto-promote": {
      type: "boolean",
      describe: "Make it a voter as soon as it has the log, and wait for that",
    },
    ...changeFlags,
  },
  examples: [
    ["members add n4 10.0.0.4:7201", "a new learner"],
    ["members add n4 10.0.0.4:7201 --auto-promote", "a new voter"],
  ],
  async run({ autoPromote, ...args }) {
    const { node, peer } = args;
    const added = { nodeId: node, peerAddress: peer };
    await change(
      args,
      node,
      (admin, options) => admin.addMember(added, { ...options, autoPromote }),
      { promotes: autoPromote },
    );
  },
});

export const update = defineCommand({
  details:
    "For a member that has moved with its data directory. The others connect to it at the new\n" +
    "peer address, and learn its client address.",
  positionals: peerPositionals,
  flags: changeFlags,
  examples: [["members update n2 10.0.0.9:7201", "n2 is at another address now"]],
  async run(args) {
    const moved = { nodeId: args.node, peerAddress: args.peer };
    await change(args, args.node, (admin, options) => admin.updateMember(moved, options));
  },
});

const PROMOTED_LATER =
  "The leader does it when the node has nearly all of the log, even if this command has ended\n" +
  "or the leader has changed. --timeout limits how long the command waits without progress.";

export const promote = defineCommand({
  details: PROMOTED_LATER,
  positionals: nodePositional,
  flags: changeFlags,
  examples: [
    ["members promote n4 --dry-run", "what the majority would be"],
    ["members promote n4", "n4 votes from now on"],
  ],
  async run(args) {
    const { node } = args;
    await change(args, node, (admin, options) => admin.promoteMember(node, options), {
      promotes: true,
    });
  },
});

export const remove = defineCommand({
  details:
    "Removes a voter or a learner from all logs. A leader hands over first. The process of the\n" +
    "removed node hears it within ten seconds, says so, and ends with exit code 0.",
  positionals: nodePositional,
  flags: changeFlags,
  examples: [
    ["members remove n2 --dry-run", "how many failures the cluster would survive"],
    ["members remove n2", "n2 leaves the cluster"],
  ],
  async run(args) {
    const { node } = args;
    await change(args, node, (admin, options) => admin.removeMember(node, options));
  },
});

export const replace = defineCommand({
  details:
    "Another node takes the place of a voter in one change: the number of voters stays.\n" +
    "The command ends when the new node votes in every log, and the old one has left them all.\n" +
    `${PROMOTED_LATER}\n\n` +
    "Without a second name the same node votes again, on a new disk: first start it as before,\n" +
    "with an empty directory. To correct the address of the new node, repeat the command.",
  positionals: {
    ...nodePositional,
    by: { describe: "The node that takes its place: a learner, or a new one with its address" },
    peer: { describe: "host:port where the other nodes reach the new node" },
  },
  flags: changeFlags,
  examples: [
    ["members replace n2 n4", "n4, a learner, votes instead of n2"],
    ["members replace n2 n4 10.0.0.4:7201", "n4 is added first"],
    ["members replace n2", "n2 has lost its disk, and runs on a new one"],
  ],
  async run(args) {
    const { by, node, peer } = args;
    const isNew = by !== undefined && peer !== undefined;
    const next = isNew ? { nodeId: by, peerAddress: peer } : by;
    const make = (admin: Admin, options: object) => admin.replaceMember(node, next, options);
    await change(args, by ?? node, make, { promotes: true, replaces: node });
  },
});
