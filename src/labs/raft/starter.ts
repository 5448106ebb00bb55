export type Role = "follower" | "candidate" | "leader";

/** An entry of the log. The first entry has the index 1. */
export interface Entry {
  term: number;
  /** The command of a client, or `null` in a no-op, if your leaders write one. */
  command: string | null;
}

/** The state of the state machine after the entry `lastIncludedIndex`. */
export interface Snapshot {
  lastIncludedIndex: number;
  lastIncludedTerm: number;
  state: string;
}

/** What survives a crash. You may add fields. */
export interface Saved {
  term: number;
  vote: string | null;
  /** The entries after the snapshot. You may also keep a few that it covers. */
  log: Entry[];
  snapshot: Snapshot | null;
}

// These are the messages of Figures 2 and 13. You may add fields and further types.
// They lack `candidateId` and `leaderId`, because `receive` gets the sender.

export interface RequestVote {
  type: "RequestVote";
  term: number;
  lastLogIndex: number;
  lastLogTerm: number;
}

export interface RequestVoteResult {
  type: "RequestVoteResult";
  term: number;
  voteGranted: boolean;
}

export interface AppendEntries {
  type: "AppendEntries";
  term: number;
  prevLogIndex: number;
  prevLogTerm: number;
  entries: Entry[];
  leaderCommit: number;
}

export interface AppendEntriesResult {
  type: "AppendEntriesResult";
  term: number;
  success: boolean;
  /** A result arrives without its request, so a success says how far the logs are now equal. */
  matchIndex?: number;
}

export interface InstallSnapshot {
  type: "InstallSnapshot";
  term: number;
  snapshot: Snapshot;
}

export interface InstallSnapshotResult {
  type: "InstallSnapshotResult";
  term: number;
  /** The `lastIncludedIndex` of the request. */
  matchIndex?: number;
}

export type Message =
  | RequestVote
  | RequestVoteResult
  | AppendEntries
  | AppendEntriesResult
  | InstallSnapshot
  | InstallSnapshotResult;

/** What your node can ask of its machine. None of these functions calls back into the node. */
export interface Host {
  /** Sends a copy as JSON. It may be lost, or arrive late, twice or out of order. */
  send(to: string, message: Message): void;
  /** Has `timeout` called once after this time. A node has one timer, and this call replaces it. */
  setTimer(delayMs: number): void;
  /** Returns a number from 0 up to, and without, 1. */
  random(): number;
  /** Part 2. Gives the state machine the next committed entry, also if that is a no-op. */
  apply(index: number, command: string | null): void;
  /** Part 3. Replaces all that is on the disk by a copy as JSON, in one atomic step. */
  save(saved: Saved): void;
  /** Part 4. Moves the state machine forward to a snapshot. The next entry is `index + 1`. */
  restore(index: number, state: string): void;
}

/** What the judge and the page see of your node. */
export interface Status {
  role: Role;
  term: number;
  /** From part 2 on. These are the entries after `snapshotIndex`, without any dummy entry. */
  log?: readonly Entry[];
  /** From part 2 on. */
  commitIndex?: number;
  /** From part 4 on. This is the last index that is cut off the log, or 0. */
  snapshotIndex?: number;
}

export interface RaftNode {
  /** Part 1. The timer has run out. */
  timeout(): void;
  /** Part 1. A message has arrived. */
  receive(from: string, message: Message): void;
  /** Part 1. The host calls this after each other call. It must change nothing. */
  status(): Status;
  /** Part 2. A client has a command. The host gives it only to a node that says that it leads. */
  propose(command: string): void;
  /** Part 4. `state` covers all entries up to the applied entry `index`. Cut them off the log. */
  snapshot(index: number, state: string): void;
}

export interface Start {
  id: string;
  /** The other nodes, without this one. */
  peers: string[];
  /** Part 3. What this node saved last, or `null` if it has never saved. */
  saved: Saved | null;
  host: Host;
}

/** Starts a node, also after a crash. Its state machine is empty, and its timer is not set. */
export function createNode({ id, peers, saved, host }: Start): RaftNode {
  console.log(`${id} starts beside ${peers.join(", ")}, with`, saved);
  host.setTimer(150);
  return {
    timeout(): void {
      throw new Error("not written yet");
    },
    receive(_from: string, _message: Message): void {
      throw new Error("not written yet");
    },
    status(): Status {
      return { role: "follower", term: 0 };
    },
    propose(_command: string): void {
      throw new Error("not written yet");
    },
    snapshot(_index: number, _state: string): void {
      throw new Error("not written yet");
    },
  };
}
