import type { RightKind } from "../common/rights.ts";
import type { AdminService } from "../wire/messages/admin-messages.ts";
import type { LogService } from "../wire/messages/log-messages.ts";

/** The right that a call requires. `any` means that the caller must have at least one right. */
export type Need = RightKind | "any";

/** A call that requires `admin` appears in the node's output, as "a request to" and these words. */
type Rule = Exclude<Need, "admin"> | { readonly admin: string };

/**
 * The right that each call of the log service requires. `Status` requires only `any`, because every
 * client and every other node uses it to find the leader.
 */
const LOG_CALLS: Readonly<Record<keyof LogService, Rule>> = {
  Append: "append",
  AppendStream: "append",
  DelayLimit: "append",
  FindAppends: "append",
  OpenName: "append",
  CheckRepeat: "append",
  StoreProgress: "append",
  JoinGroup: "read",
  Names: "inspect",
  SeekGroup: "read",
  ForgetName: { admin: "forget a producer or a group" },
  Work: "read",
  Queues: "inspect",
  RetryJobs: { admin: "retry jobs" },
  DropJobs: { admin: "drop jobs" },
  ChangeQueue: { admin: "change a queue" },
  DeleteQueue: { admin: "delete a queue" },
  Read: "inspect",
  ReadStream: "inspect",
  Tail: "inspect",
  Get: "inspect",
  GetStream: "inspect",
  Offsets: "inspect",
  Locate: "inspect",
  Entry: "inspect",
  Status: "any",
  Watch: "inspect",
  Trace: "inspect",
  ResolveLog: "any",
  ListLogs: "any",
  RelayKafka: "append",
};

/**
 * The right that each call of the admin service requires. `Members` requires only `any`, because
 * every client calls it. `ReadFile` requires `admin`, because it also reveals trimmed records.
 */
const ADMIN_CALLS: Readonly<Record<keyof AdminService, Rule>> = {
  GetSettings: "inspect",
  ChangeSettings: { admin: "change the settings" },
  Trim: { admin: "trim the log" },
  TriggerSnapshot: { admin: "take a snapshot" },
  Roll: { admin: "begin a new segment" },
  Upgrade: { admin: "raise the cluster version" },
  Members: "any",
  // The output does not say whether the call was a dry run.
  ChangeMember: { admin: "check or make a change of the members" },
  TransferLeadership: { admin: "hand over the leadership" },
  PreferLeaders: { admin: "set the preferred leaders" },
  Segments: "inspect",
  Snapshots: "inspect",
  ReadFile: { admin: "copy the log's files" },
  Diagnostics: "inspect",
  CreateLog: { admin: "create a log" },
  AddPartitions: { admin: "add partitions to a log" },
  DeleteLog: { admin: "delete a log" },
  ReceiveLog: { admin: "receive a restored or copied log" },
  WriteFile: { admin: "write the files of a restored or copied log" },
  PublishLog: { admin: "check or create a restored or copied log" },
};

function needsOf(service: string, calls: Readonly<Record<string, Rule>>): [string, Need][] {
  const needOf = (rule: Rule): Need => (typeof rule === "string" ? rule : "admin");
  return Object.entries(calls).map(([name, rule]) => [`/${service}/${name}`, needOf(rule)]);
}

/** The required rights by gRPC path. Health and reflection are not listed and accept any right. */
export const PLAIN_NEEDS: ReadonlyMap<string, Need> = new Map([
  ...needsOf("balsa.log.v1.Log", LOG_CALLS),
  ...needsOf("balsa.admin.v1.Admin", ADMIN_CALLS),
]);

const RULES: Readonly<Record<string, Rule>> = { ...LOG_CALLS, ...ADMIN_CALLS };

/** Returns the words that describe an administrative call in the node's output. */
export function requestText(call: string): string {
  const rule = RULES[call];
  return typeof rule === "object" ? rule.admin : `run ${call}`;
}
