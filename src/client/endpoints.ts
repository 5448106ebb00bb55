import type { ErrorCode, LogError } from "../common/errors.ts";

/** The leader that a node named. */
export interface LeaderInfo {
  readonly id: string;
  readonly term: number;
}

/** Errors that a leader answers: asking another node would only lead back to it. */
const LEADER_ERRORS: ReadonlySet<ErrorCode> = new Set([
  "BACKPRESSURE",
  "STORAGE_FULL",
  "PRODUCER_FENCED",
]);

/**
 * The members' addresses, and which of them leads. Those that members name are added, so one
 * reachable endpoint is enough to begin, and all of them may be replaced later.
 */
export class Endpoints {
  /** The addresses that the program gave. */
  readonly endpoints: readonly string[];
  #addresses: string[];
  readonly #listeners = new Set<(leader: LeaderInfo) => void>();
  #next: number;
  #leaderAddress: string | undefined;
  #leader: LeaderInfo | undefined;

  /** `first` is the endpoint to begin with: clients spread over the members. */
  constructor(endpoints: readonly string[], first: number) {
    this.endpoints = endpoints;
    this.#addresses = [...endpoints];
    this.#next = first % endpoints.length;
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** Replaces what was learned before. Known addresses keep their order. */
  learned(members: readonly string[]): void {
    const present = this.anyMember();
    const known = new Set([...this.endpoints, ...members]);
    this.#addresses = [...new Set([...this.#addresses.filter((one) => known.has(one)), ...known])];
    this.#next = Math.max(0, this.#addresses.indexOf(present));
  }

  /** The leader's address when it is known, else the next member's. */
  leaderOrNext(): string {
    return this.#leaderAddress ?? this.anyMember();
  }

  /** A member to read from; stays the same until {@link avoid}. */
  anyMember(): string {
    return this.#addresses[this.#next] as string;
  }

  /** Moves on to the next member after a failure at `address`. */
  avoid(address: string): void {
    if (address === this.anyMember()) this.#next = (this.#next + 1) % this.#addresses.length;
  }

  /**
   * Notes that a call to `address`, which was taken for the leader, failed.
   * @returns whether the error names another leader, which may be tried at once
   */
  leaderFailed(address: string, error: LogError): boolean {
    if (LEADER_ERRORS.has(error.code)) return false;
    const { leader } = error;
    const named = leader !== undefined && leader !== address && leader !== this.#leaderAddress;
    this.#leaderAddress = leader === address ? undefined : leader;
    if (leader !== undefined && !this.#addresses.includes(leader)) this.#addresses.push(leader);
    if (leader === undefined) this.avoid(address);
    return named;
  }

  /** Notes that the node at `address` leads. */
  leaderFound(address: string, leader: LeaderInfo): void {
    this.#leaderAddress = address;
    const known = this.#leader;
    if (known !== undefined && (known.term > leader.term || sameLeader(known, leader))) return;
    this.#leader = leader;
    for (const listener of this.#listeners) listener(leader);
  }

  onLeader(listener: (leader: LeaderInfo) => void): void {
    this.#listeners.add(listener);
  }
}

function sameLeader(a: LeaderInfo, b: LeaderInfo): boolean {
  return a.id === b.id && a.term === b.term;
}
