// This Raft counts ticks of 10 ms, and has pre-votes, sticky leaders, check-quorum and a no-op. It
// pipelines small batches, sends entries before it saves them, applies them late, and keeps some
// entries that its snapshot covers.
import type {
  AppendEntries,
  AppendEntriesResult,
  Entry,
  Host,
  InstallSnapshot,
  InstallSnapshotResult,
  Message,
  RaftNode,
  RequestVote,
  RequestVoteResult,
  Role,
  Snapshot,
  Start,
  Status,
} from "../../../../src/labs/raft/starter.ts";

declare module "../../../../src/labs/raft/starter.ts" {
  interface AppendEntriesResult {
    conflictIndex?: number;
    conflictTerm?: number;
  }
  interface RequestVote {
    preVote?: boolean;
  }
  interface RequestVoteResult {
    preVote?: boolean;
  }
}

const ELECTION_TICKS = 15;
const HEARTBEAT_TICKS = 5;
const BATCH = 4;
const KEPT = 3;

class Raft implements RaftNode {
  host: Host;
  id: string;
  peers: string[];
  role: Role = "follower";
  term = 0;
  vote: string | null = null;
  votes = new Set<string>();
  log: Entry[] = [];
  snap: Snapshot | null = null;
  base = 0;
  baseTerm = 0;
  elapsed = 0;
  limit = 0;
  lease = 0;
  preVotes: Set<string> | null = null;
  heard = new Set<string>();
  commit = 0;
  applied = 0;
  next: Record<string, number> = {};
  match: Record<string, number> = {};

  constructor({ id, peers, saved, host }: Start) {
    this.id = id;
    this.peers = peers;
    this.host = host;
    if (saved) {
      this.term = saved.term;
      this.vote = saved.vote;
      this.log = saved.log;
      if (saved.snapshot) this.restore(saved.snapshot);
    }
    this.wait();
    host.setTimer(10);
  }

  get last(): number {
    return this.base + this.log.length;
  }

  termAt(index: number): number {
    if (index === this.base) return this.baseTerm;
    return this.log[index - this.base - 1]?.term ?? -1;
  }

  majority(count: number): boolean {
    return count * 2 > this.peers.length + 1;
  }

  wait(): void {
    this.elapsed = 0;
    this.preVotes = null;
    this.limit = Math.floor(ELECTION_TICKS * (1 + this.host.random()));
  }

  save(): void {
    const log = this.log.slice((this.snap?.lastIncludedIndex ?? 0) - this.base);
    this.host.save({ term: this.term, vote: this.vote, log, snapshot: this.snap });
  }

  status(): Status {
    return {
      role: this.role,
      term: this.term,
      log: this.log,
      commitIndex: this.commit,
      snapshotIndex: this.base,
    };
  }

  timeout(): void {
    this.host.setTimer(10);
    this.applyCommitted();
    this.elapsed++;
    this.lease--;
    if (this.role === "leader") {
      if (this.elapsed % HEARTBEAT_TICKS === 0) this.broadcast();
      if (this.elapsed < 2 * ELECTION_TICKS) return;
      if (!this.majority(this.heard.size + 1)) this.role = "follower";
      this.heard.clear();
      this.wait();
    } else if (this.elapsed >= this.limit) {
      this.wait();
      this.preVotes = new Set([this.id]);
      this.ask(this.term + 1, true);
    }
  }

  campaign(): void {
    this.role = "candidate";
    this.term++;
    this.vote = this.id;
    this.votes = new Set([this.id]);
    this.save();
    this.wait();
    this.ask(this.term, false);
  }

  ask(term: number, preVote: boolean): void {
    const ask = { term, preVote, lastLogIndex: this.last, lastLogTerm: this.termAt(this.last) };
    for (const peer of this.peers) this.host.send(peer, { type: "RequestVote", ...ask });
  }

  broadcast(): void {
    for (const peer of this.peers) this.replicate(peer);
  }

  replicate(peer: string): void {
    const prev = (this.next[peer] ?? 1) - 1;
    if (this.snap && prev < this.base) {
      this.host.send(peer, { type: "InstallSnapshot", term: this.term, snapshot: this.snap });
      this.next[peer] = this.snap.lastIncludedIndex + 1;
      return;
    }
    this.next[peer] = Math.min(this.last, prev + BATCH) + 1;
    this.host.send(peer, {
      type: "AppendEntries",
      term: this.term,
      prevLogIndex: prev,
      prevLogTerm: this.termAt(prev),
      entries: this.log.slice(prev - this.base, prev - this.base + BATCH),
      leaderCommit: this.commit,
    });
  }

  receive(from: string, m: Message): void {
    if (m.type === "RequestVote") {
      if (m.term > this.term && (this.role === "leader" || this.lease > 0)) return;
      if (m.preVote) {
        const voteGranted = m.term > this.term && this.upToDate(m);
        const term = voteGranted ? m.term : this.term;
        this.host.send(from, { type: "RequestVoteResult", term, voteGranted, preVote: true });
        return;
      }
    }
    if (m.type === "RequestVoteResult" && m.preVote && m.voteGranted) {
      if (!this.preVotes || m.term !== this.term + 1) return;
      if (this.majority(this.preVotes.add(from).size)) this.campaign();
      return;
    }
    if (m.term > this.term) {
      this.preVotes = null;
      if (this.role === "leader") this.wait();
      this.role = "follower";
      this.term = m.term;
      this.vote = null;
      this.save();
    }
    if (m.type === "RequestVote") this.onRequest(from, m);
    else if (m.type === "RequestVoteResult") this.onVote(from, m);
    else if (m.type === "AppendEntries") this.onAppend(from, m);
    else if (m.type === "InstallSnapshot") this.onInstall(from, m);
    else if (this.role === "leader" && m.term === this.term) this.onResult(from, m);
  }

  upToDate(m: RequestVote): boolean {
    return (m.lastLogTerm - this.termAt(this.last) || m.lastLogIndex - this.last) >= 0;
  }

  onRequest(from: string, m: RequestVote): void {
    let voteGranted = m.term === this.term && (this.vote ?? from) === from;
    voteGranted &&= this.upToDate(m);
    if (voteGranted) {
      this.vote = from;
      this.save();
      this.wait();
    }
    this.host.send(from, { type: "RequestVoteResult", term: this.term, voteGranted });
  }

  onVote(from: string, m: RequestVoteResult): void {
    if (this.role !== "candidate" || m.term !== this.term || !m.voteGranted) return;
    if (!this.majority(this.votes.add(from).size)) return;
    this.role = "leader";
    for (const peer of this.peers) this.next[peer] = this.last + 1;
    this.match = {};
    this.heard.clear();
    this.wait();
    this.propose(null);
  }

  onAppend(from: string, m: AppendEntries): void {
    const no = { type: "AppendEntriesResult", term: this.term, success: false } as const;
    if (m.term < this.term) return this.host.send(from, no);
    this.role = "follower";
    this.lease = ELECTION_TICKS;
    this.wait();
    let index = m.prevLogIndex;
    if (index > this.last) return this.host.send(from, { ...no, conflictIndex: this.last + 1 });
    if (index >= this.base && this.termAt(index) !== m.prevLogTerm) {
      const conflictTerm = this.termAt(index);
      while (index > this.base + 1 && this.termAt(index - 1) === conflictTerm) index--;
      return this.host.send(from, { ...no, conflictIndex: index, conflictTerm });
    }
    for (const entry of m.entries) {
      index++;
      if (index <= this.base || this.termAt(index) === entry.term) continue;
      this.log.length = index - this.base - 1;
      this.log.push(entry);
    }
    if (m.entries.length > 0) this.save();
    this.commitTo(Math.min(m.leaderCommit, index));
    this.host.send(from, { ...no, success: true, matchIndex: index });
  }

  onResult(from: string, m: AppendEntriesResult | InstallSnapshotResult): void {
    this.heard.add(from);
    const known = this.match[from] ?? 0;
    if (m.matchIndex !== undefined) {
      const match = Math.max(known, m.matchIndex);
      this.match[from] = match;
      const next = Math.max(this.next[from] ?? 1, match + 1);
      this.next[from] = next;
      if (match > known && next <= this.last) this.replicate(from);
      for (const index of Object.values(this.match)) {
        const copies = 1 + Object.values(this.match).filter((other) => other >= index).length;
        if (this.majority(copies) && this.termAt(index) === this.term) this.commitTo(index);
      }
    } else if (m.type === "AppendEntriesResult" && m.conflictIndex !== undefined) {
      const own = this.log.map((entry) => entry.term).lastIndexOf(m.conflictTerm ?? -1);
      const next = Math.max(known + 1, own < 0 ? m.conflictIndex : this.base + own + 2);
      if (next >= (this.next[from] ?? 1)) return;
      this.next[from] = next;
      this.replicate(from);
    }
  }

  commitTo(index: number): void {
    this.commit = Math.max(this.commit, index);
  }

  applyCommitted(): void {
    while (this.applied < this.commit) {
      const entry = this.log[this.applied - this.base] as Entry;
      this.host.apply(++this.applied, entry.command);
    }
  }

  propose(command: string | null): void {
    this.log.push({ term: this.term, command });
    this.broadcast();
    this.save();
  }

  snapshot(index: number, state: string): void {
    if (index <= this.base) return;
    this.snap = { lastIncludedIndex: index, lastIncludedTerm: this.termAt(index), state };
    const base = Math.max(this.base, index - KEPT);
    this.baseTerm = this.termAt(base);
    this.log = this.log.slice(base - this.base);
    this.base = base;
    this.save();
  }

  restore(snap: Snapshot): void {
    this.snap = snap;
    this.baseTerm = snap.lastIncludedTerm;
    this.base = this.applied = snap.lastIncludedIndex;
    this.commit = Math.max(this.commit, this.base);
    this.host.restore(this.base, snap.state);
  }

  onInstall(from: string, m: InstallSnapshot): void {
    const result = { type: "InstallSnapshotResult", term: this.term } as const;
    if (m.term < this.term) return this.host.send(from, result);
    this.role = "follower";
    this.lease = ELECTION_TICKS;
    this.wait();
    const index = m.snapshot.lastIncludedIndex;
    if (index > this.commit) {
      const agrees = this.termAt(index) === m.snapshot.lastIncludedTerm;
      this.log = agrees ? this.log.slice(index - this.base) : [];
      this.restore(m.snapshot);
      this.save();
    }
    this.host.send(from, { ...result, matchIndex: index });
  }
}

export function createNode(start: Start): RaftNode {
  return new Raft(start);
}
