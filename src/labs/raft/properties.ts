/**
 * The properties that a solution must have. Sections and figures refer to the extended Raft paper.
 */
export const PROPERTIES = {
  "Election Safety": "At most one node leads each term (Figure 3).",
  "One Vote": "A node votes for at most one candidate in each term (section 5.2).",
  "Majority Vote": "A leader has the votes of a majority for its own term (section 5.2).",
  "Rising Terms": "The term of a node never goes down (section 5.1).",
  "Leader Append-Only": "A leader only adds entries to its log (Figure 3).",
  "Log Matching": "Two logs with the same term at an index are equal up to there (Figure 3).",
  "Leader Completeness": "A leader has every entry that an earlier term committed (Figure 3).",
  "State Machine Safety": "All nodes commit and apply the same entry at an index (Figure 3).",
  Durability: "A committed entry is on a majority of the nodes, and stays there (section 5.3).",
  "Apply Order": "A state machine gets each committed entry once, in order (section 5.3).",
  Progress: "A majority that can communicate elects a leader and applies commands (section 2).",
  "Stable Leader": "While nothing fails, the leader stays (section 5.2).",
  "Message Limit": "Nodes do not flood the network.",
  "Disk Limit": "Snapshots keep the saved state small (section 7).",
  Interface: "The code uses the host as the comments in its file describe.",
  "No Exception": "No call of a node throws.",
  Termination: "Every call of a node returns.",
} as const;

export type Property = keyof typeof PROPERTIES;

/** A broken property. It ends the run. */
export class Violation extends Error {
  readonly property: Property;
  /** The node and the log index at which the page opens to show the violation. */
  readonly node: string | undefined;
  readonly index: number | undefined;

  constructor(property: Property, message: string, node?: string, index?: number) {
    super(message);
    this.property = property;
    this.node = node;
    this.index = index;
  }
}
