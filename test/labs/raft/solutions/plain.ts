// This solution follows Figure 2 closely. It has no no-op, and steps back one entry at a time.
import type {
  AppendEntries,
  AppendEntriesResult,
  Entry,
  Host,
  InstallSnapshot,
  Message,
  RaftNode,
  RequestVote,
  Role,
  Snapshot,
  Start,
} from "../../../../src/labs/raft/starter.ts";

class PlainNode implements RaftNode {
  id: string;
  peers: string[];
  host: Host;
  role: Role = "follower";
  term: number;
  vote: string | null;
  log: Entry[];
  base: Snapshot | null;
  commitIndex = 0;
  lastApplied = 0;
  votes: string[] = [];
  nextIndex: Record<string, number> = {};
  matchIndex: Record<string, number> = {};

  constructor({ id, peers, saved, host }: Start) {
    this.id = id;
    this.peers = peers;
    this.host = host;
    this.term = saved?.term ?? 0;
    this.vote = saved?.vote ?? null;
    this.log = saved?.log ?? [];
    this.base = saved?.snapshot ?? null;
    if (this.base) this.restore(this.base);
    this.resetTimer();
  }

  get baseIndex() {
    return this.base?.lastIncludedIndex ?? 0;
  }

  get lastIndex() {
    return this.baseIndex + this.log.length;
  }

  get lastTerm() {
    return this.termAt(this.lastIndex)!;
  }

  termAt(index: number) {
    if (index === this.baseIndex) return this.base?.lastIncludedTerm ?? 0;
    return this.log[index - this.baseIndex - 1]?.term;
  }

  isMajority(count: number) {
    return 2 * count > this.peers.length + 1;
  }

  save() {
    this.host.save({ term: this.term, vote: this.vote, log: this.log, snapshot: this.base });
  }

  resetTimer() {
    this.host.setTimer(150 + 150 * this.host.random());
  }

  status() {
    const { role, term, log, commitIndex } = this;
    return { role, term, log, commitIndex, snapshotIndex: this.baseIndex };
  }

  timeout() {
    if (this.role === "leader") return this.broadcast();
    this.role = "candidate";
    this.term++;
    this.vote = this.id;
    this.save();
    this.votes = [this.id];
    this.resetTimer();
    const { term, lastIndex: lastLogIndex, lastTerm: lastLogTerm } = this;
    for (const peer of this.peers) {
      this.host.send(peer, { type: "RequestVote", term, lastLogIndex, lastLogTerm });
    }
  }

  receive(from: string, message: Message) {
    if (message.term > this.term) {
      if (this.role === "leader") this.resetTimer();
      this.role = "follower";
      this.term = message.term;
      this.vote = null;
      this.save();
    }
    if (message.type === "RequestVote") return this.onRequestVote(from, message);
    if (message.type === "AppendEntries") return this.onAppendEntries(from, message);
    if (message.type === "InstallSnapshot") return this.onInstallSnapshot(from, message);
    if (message.term < this.term) return;
    if (message.type === "RequestVoteResult") return this.onVote(from, message.voteGranted);
    if (this.role === "leader") this.onResult(from, { success: true, ...message });
  }

  onRequestVote(from: string, { term, lastLogIndex, lastLogTerm }: RequestVote) {
    const isLong = lastLogIndex >= this.lastIndex;
    const isUpToDate = lastLogTerm === this.lastTerm ? isLong : lastLogTerm > this.lastTerm;
    const voteGranted = term === this.term && (this.vote ?? from) === from && isUpToDate;
    if (voteGranted) {
      this.vote = from;
      this.save();
      this.resetTimer();
    }
    this.host.send(from, { type: "RequestVoteResult", term: this.term, voteGranted });
  }

  onVote(from: string, isGranted: boolean) {
    if (this.role !== "candidate" || !isGranted || this.votes.includes(from)) return;
    this.votes.push(from);
    if (!this.isMajority(this.votes.length)) return;
    this.role = "leader";
    for (const peer of this.peers) {
      this.nextIndex[peer] = this.lastIndex + 1;
      this.matchIndex[peer] = 0;
    }
    this.broadcast();
  }

  propose(command: string) {
    this.log.push({ term: this.term, command });
    this.save();
    this.broadcast();
  }

  broadcast() {
    for (const peer of this.peers) this.replicate(peer);
    this.host.setTimer(50);
  }

  replicate(peer: string) {
    const { term, base: snapshot, commitIndex: leaderCommit } = this;
    const prevLogIndex = this.nextIndex[peer]! - 1;
    if (snapshot && prevLogIndex < this.baseIndex) {
      return this.host.send(peer, { type: "InstallSnapshot", term, snapshot });
    }
    const prevLogTerm = this.termAt(prevLogIndex)!;
    const entries = this.log.slice(prevLogIndex - this.baseIndex);
    const type = "AppendEntries";
    this.host.send(peer, { type, term, prevLogIndex, prevLogTerm, entries, leaderCommit });
  }

  follows(term: number) {
    if (term < this.term) return false;
    this.role = "follower";
    this.resetTimer();
    return true;
  }

  onAppendEntries(from: string, request: AppendEntries) {
    const { term, prevLogIndex, prevLogTerm, entries, leaderCommit } = request;
    const matches = prevLogIndex < this.baseIndex || this.termAt(prevLogIndex) === prevLogTerm;
    const success = this.follows(term) && matches;
    const matchIndex = prevLogIndex + entries.length;
    if (success) {
      for (const [at, entry] of entries.entries()) this.store(prevLogIndex + 1 + at, entry);
      if (entries.length > 0) this.save();
      this.commit(Math.min(leaderCommit, matchIndex));
    }
    this.host.send(from, { type: "AppendEntriesResult", term: this.term, success, matchIndex });
  }

  store(index: number, entry: Entry) {
    if (index <= this.baseIndex || this.termAt(index) === entry.term) return;
    this.log.splice(index - this.baseIndex - 1, Infinity, entry);
  }

  onResult(from: string, { success, matchIndex = 0 }: Omit<AppendEntriesResult, "type">) {
    if (!success) {
      this.nextIndex[from] = Math.max(this.matchIndex[from]! + 1, this.nextIndex[from]! - 1);
      return this.replicate(from);
    }
    this.matchIndex[from] = Math.max(this.matchIndex[from]!, matchIndex);
    this.nextIndex[from] = this.matchIndex[from] + 1;
    for (let index = this.lastIndex; index > this.commitIndex; index--) {
      const copies = 1 + this.peers.filter((peer) => this.matchIndex[peer]! >= index).length;
      if (this.isMajority(copies) && this.termAt(index) === this.term) this.commit(index);
    }
  }

  commit(index: number) {
    this.commitIndex = Math.max(this.commitIndex, index);
    while (this.lastApplied < this.commitIndex) {
      const { command } = this.log[this.lastApplied - this.baseIndex]!;
      this.host.apply(++this.lastApplied, command);
    }
  }

  snapshot(index: number, state: string) {
    const lastIncludedTerm = this.termAt(index)!;
    this.log = this.log.slice(index - this.baseIndex);
    this.base = { lastIncludedIndex: index, lastIncludedTerm, state };
    this.save();
  }

  onInstallSnapshot(from: string, { term, snapshot }: InstallSnapshot) {
    const { lastIncludedIndex: index, lastIncludedTerm } = snapshot;
    const isCurrent = this.follows(term);
    if (isCurrent && index > this.commitIndex) {
      const keepsRest = this.termAt(index) === lastIncludedTerm;
      this.log = keepsRest ? this.log.slice(index - this.baseIndex) : [];
      this.base = snapshot;
      this.save();
      this.restore(snapshot);
    }
    const matchIndex = isCurrent ? index : 0;
    this.host.send(from, { type: "InstallSnapshotResult", term: this.term, matchIndex });
  }

  restore({ lastIncludedIndex, state }: Snapshot) {
    this.host.restore(lastIncludedIndex, state);
    this.commitIndex = this.lastApplied = lastIncludedIndex;
  }
}

export function createNode(start: Start): RaftNode {
  return new PlainNode(start);
}
