// This Raft sends each command at once, writes no no-op, and backs off by the conflict term.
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
}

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
  }

  get last(): number {
    return this.base + this.log.length;
  }

  termAt(index: number): number {
    if (index === this.base) return this.snap?.lastIncludedTerm ?? 0;
    return this.log[index - this.base - 1]?.term ?? -1;
  }

  majority(count: number): boolean {
    return count * 2 > this.peers.length + 1;
  }

  wait(): void {
    this.host.setTimer(150 + this.host.random() * 150);
  }

  save(): void {
    this.host.save({ term: this.term, vote: this.vote, log: this.log, snapshot: this.snap });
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
    if (this.role === "leader") return this.broadcast();
    this.role = "candidate";
    this.term++;
    this.vote = this.id;
    this.votes = new Set([this.id]);
    this.save();
    this.wait();
    const ask = { term: this.term, lastLogIndex: this.last, lastLogTerm: this.termAt(this.last) };
    for (const peer of this.peers) this.host.send(peer, { type: "RequestVote", ...ask });
  }

  broadcast(): void {
    for (const peer of this.peers) this.replicate(peer);
    this.host.setTimer(50);
  }

  replicate(peer: string): void {
    const prev = (this.next[peer] ?? 1) - 1;
    if (this.snap && prev < this.base) {
      this.host.send(peer, { type: "InstallSnapshot", term: this.term, snapshot: this.snap });
      return;
    }
    this.host.send(peer, {
      type: "AppendEntries",
      term: this.term,
      prevLogIndex: prev,
      prevLogTerm: this.termAt(prev),
      entries: this.log.slice(prev - this.base),
      leaderCommit: this.commit,
    });
  }

  receive(from: string, m: Message): void {
    if (m.term > this.term) {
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

  onRequest(from: string, m: RequestVote): void {
    let voteGranted = m.term === this.term && (this.vote ?? from) === from;
    voteGranted &&= (m.lastLogTerm - this.termAt(this.last) || m.lastLogIndex - this.last) >= 0;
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
    this.broadcast();
  }

  onAppend(from: string, m: AppendEntries): void {
    const no = { type: "AppendEntriesResult", term: this.term, success: false } as const;
    if (m.term < this.term) return this.host.send(from, no);
    this.role = "follower";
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
    const known = this.match[from] ?? 0;
    if (m.matchIndex !== undefined) {
      const match = Math.max(known, m.matchIndex);
      this.match[from] = match;
      this.next[from] = match + 1;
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
    while (this.applied < this.commit) {
      const entry = this.log[this.applied - this.base] as Entry;
      this.host.apply(++this.applied, entry.command);
    }
  }

  propose(command: string): void {
    this.log.push({ term: this.term, command });
    this.save();
    this.broadcast();
  }

  snapshot(index: number, state: string): void {
    if (index <= this.base) return;
    this.snap = { lastIncludedIndex: index, lastIncludedTerm: this.termAt(index), state };
    this.log = this.log.slice(index - this.base);
    this.base = index;
    this.save();
  }

  restore(snap: Snapshot): void {
    this.snap = snap;
    this.base = this.applied = snap.lastIncludedIndex;
    this.commit = Math.max(this.commit, this.base);
    this.host.restore(this.base, snap.state);
  }

  onInstall(from: string, m: InstallSnapshot): void {
    const result = { type: "InstallSnapshotResult", term: this.term } as const;
    if (m.term < this.term) return this.host.send(from, result);
    this.role = "follower";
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
