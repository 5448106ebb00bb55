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

interface Members {
  addresses: string[];
  /** Position of the one to read from. */
  next: number;
}

/**
 * The members' addresses, and which of them leads. Those that members name are added, so one
 * reachable endpoint is enough to begin, and all of them may be replaced later.
 */
export class Endpoints {
  /** The addresses that the program gave. */
  readonly endpoints: readonly string[];
  /** Shared by all logs of a client. */
  readonly #members: Members;
  /** Each with the function that gets its errors. */
  readonly #listeners = new Map<(leader: LeaderInfo) => unknown, (thrown: unknown) => void>();
  #leaderAddress: string | undefined;
  #leader: LeaderInfo | undefined;

  /** `first` is the endpoint to begin with: clients spread over the members. */
  constructor(endpoints: readonly string[], first: number, members?: Members) {
    this.endpoints = endpoints;
    this.#members = members ?? { addresses: [...endpoints], next: first % endpoints.length };
  }

  /** The same members for another log, which has a leader of its own. */
  forLog(): Endpoints {
    return new Endpoints(this.endpoints, 0, this.#members);
  }

  get addresses(): readonly string[] {
    return this.#members.addresses;
  }

  /** Replaces what was learned before. Known addresses keep their order. */
  learned(members: readonly string[]): void {
    const present = this.anyMember();
    const known = new Set([...this.endpoints, ...members]);
    this.#members.addresses = [
      ...new Set([...this.#members.addresses.filter((one) => known.has(one)), ...known]),
    ];
    this.#members.next = Math.max(0, this.#members.addresses.indexOf(present));
  }

  /** The leader's address when it is known, else the next member's. */
  leaderOrNext(): string {
    return this.#leaderAddress ?? this.anyMember();
  }

  /** A member to read from; stays the same until {@link avoid}. */
  anyMember(): string {
    return this.#members.addresses[this.#members.next] as string;
  }

  /** Moves on to the next member after a failure at `address`. */
  avoid(address: string): void {
    if (address === this.anyMember())
      this.#members.next = (this.#members.next + 1) % this.#members.addresses.length;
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
    if (leader !== undefined && !this.#members.addresses.includes(leader))
      this.#members.addresses.push(leader);
    if (leader === undefined) this.avoid(address);
    return named;
  }

  /** Notes that the node at `address` leads. */
  leaderFound(address: string, leader: LeaderInfo): void {
    this.#leaderAddress = address;
    const known = this.#leader;
    if (known !== undefined && (known.term > leader.term || sameLeader(known, leader))) return;
    this.#leader = leader;
    for (const [listener, failed] of this.#listeners)
      new Promise((resolve) => resolve(listener(leader))).catch(failed);
  }

  /** `failed` gets what the listener throws or rejects with, which must not disturb an append. */
  onLeader(listener: (leader: LeaderInfo) => unknown, failed: (thrown: unknown) => void): void {
    this.#listeners.set(listener, failed);
  }
}

function sameLeader(a: LeaderInfo, b: LeaderInfo): boolean {
  return a.id === b.id && a.term === b.term;
}
