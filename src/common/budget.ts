/** Has something that it can do without, such as a cache. */
export interface Holder {
  /** Gives up all that it has taken from the budget. */
  release(): void;
}

/** What each of several parties has of one thing. Those that have nothing are not listed. */
class Amounts<Party> {
  /** The order is that of the last change. */
  readonly byParty = new Map<Party, number>();
  total = 0;

  of(party: Party): number {
    return this.byParty.get(party) ?? 0;
  }

  set(party: Party, amount: number): void {
    this.total += amount - this.of(party);
    this.byParty.delete(party);
    if (amount > 0) this.byParty.set(party, amount);
  }
}

/** A limit for several holders together. Beyond it, one after the other must release its part. */
export class Budget {
  readonly limit: number;
  readonly #loser: "idlest" | "largest";
  readonly #amounts = new Amounts<Holder>();
  #departures = 0;

  /** The `idlest` loser is never the holder that has just reported: it keeps its own limit. */
  constructor(limit: number, loser: "idlest" | "largest" = "idlest") {
    this.limit = limit;
    this.#loser = loser;
  }

  get used(): number {
    return this.#amounts.total;
  }

  /** Grows whenever a holder has left of its own accord: a loser may try again then. */
  get departures(): number {
    return this.#departures;
  }

  /** The holder was used, and has so much now. */
  report(holder: Holder, amount: number): void {
    const amounts = this.#amounts;
    amounts.set(holder, amount);
    while (amounts.total > this.limit) {
      const loser = this.#loser === "largest" ? this.#largest() : this.#idlest(holder);
      if (loser === undefined) return;
      amounts.set(loser, 0);
      loser.release();
    }
  }

  /** The holder has nothing any more, and is not asked to release anything. */
  leave(holder: Holder): void {
    if (this.#amounts.of(holder) > 0) this.#departures++;
    this.#amounts.set(holder, 0);
  }

  #idlest(except: Holder): Holder | undefined {
    const [idlest] = this.#amounts.byParty.keys();
    return idlest === except ? undefined : idlest;
  }

  #largest(): Holder | undefined {
    return [...this.#amounts.byParty].sort((a, b) => b[1] - a[1])[0]?.[0];
  }
}

/**
 * A limit for what several parties use together and cannot give back on demand. A party that is
 * alone is not limited here: it has a limit of its own. None is starved: each may have `floor`.
 */
export class Allowance<Party> {
  readonly #limit: number;
  readonly #floor: number;
  readonly #amounts = new Amounts<Party>();

  constructor(limit: number, floor: number) {
    this.#limit = limit;
    this.#floor = floor;
  }

  /** Those that have something. */
  parties(): readonly Party[] {
    return [...this.#amounts.byParty.keys()];
  }

  /** How much more the party may take. */
  room(party: Party): number {
    const { total } = this.#amounts;
    const own = this.#amounts.of(party);
    if (own === total) return Number.POSITIVE_INFINITY;
    return Math.max(0, this.#limit - total, this.#floor - own);
  }

  add(party: Party, amount: number): void {
    this.set(party, this.#amounts.of(party) + amount);
  }

  set(party: Party, amount: number): void {
    this.#amounts.set(party, amount);
  }
}
