/** What a log promises. The guide has the same table. */
export const RULES = {
  Durability: "A record stays once append has returned or openLog has shown it.",
  "Right Records": "read returns exactly the record that was appended at the offset, or nothing.",
  "Right End": "The log never ends later than it should: what was cut or torn off stays away.",
  "No Gap": "From firstOffset() on, only compaction leaves out records.",
  "Whole Snapshot": "The snapshot is the last that was saved or shown, or the one being saved.",
  "Newest Stays": "Compaction removes a value only for a newer record of its key below `before`.",
  "Deleted Stays Deleted":
    "A deletion goes only if no older value of its key is readable or may be in the snapshot.",
  "Byte Limit": "The work of a call, and the space on the disk, stay within the guide's limits.",
  Interface: "The code uses the disk, and answers, as the types in the file describe.",
  "No Exception": "The code never throws, whatever a crash has left.",
  Termination: "Every call returns.",
} as const;

export type Rule = keyof typeof RULES;

/** A student's log has broken a rule. The message is one sentence. */
export class Violation extends Error {
  readonly rule: Rule;

  constructor(rule: Rule, message: string) {
    super(message);
    this.rule = rule;
  }
}
