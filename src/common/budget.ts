/** An object that holds a resource which it can give up at any time, such as a cache. */
export interface Holder {
  /** Releases everything that the holder has taken from the budget. */
  release(): void;
}

/** Tracks how much of one resource each party has. Parties that have nothing are not listed. */
export class Amounts<Party> {
  /** The party whose amount changed longest ago comes first. */
  readonly byParty = new Map<Party, number>();
  total = 0;

  amountOf(party: Party): number {
    return this.byParty.get(party) ?? 0;
  }

  set(party: Party, amount: number): void {
    this.total += amount - this.amountOf(party);
    this.byParty.delete(party);
    if (amount > 0) this.byParty.set(party, amount);
  }
}

/** A limit that several holders share. When it is exceeded, holders must release all they have. */
export class Budget {
  readonly limit: number;
  readonly #loser: "idlest" | "largest";
  readonly #amounts = new Amounts<Holder>();
  #departures = 0;

  /**
   * @param loser which holder must release first. `idlest` never chooses the holder that has just
   *   reported, because that holder enforces a limit of its own.
   */
  constructor(limit: number, loser: "idlest" | "largest" = "idlest") {
    this.limit = limit;
    this.#loser = loser;
  }

  get used(): number {
    return this.#amounts.total;
  }

  get largest(): Holder | undefined {
    return [...this.#amounts.byParty].sort((a, b) => b[1] - a[1])[0]?.[0];
  }

  /**
   * Counts the holders that left by themselves. A holder that had to release may then try again.
   */
  get departures(): number {
    return this.#departures;
  }

  /** Records that the holder was used and has `amount`. Other holders may have to release. */
  report(holder: Holder, amount: number): void {
    const amounts = this.#amounts;
    amounts.set(holder, amount);
    while (amounts.total > this.limit) {
      const loser = this.#loser === "largest" ? this.largest : this.#idlest(holder);
      if (loser === undefined) return;
      amounts.set(loser, 0);
      loser.release();
    }
  }

  /** Records that the holder has nothing, so it will not be asked to release. */
  leave(holder: Holder): void {
    if (this.#amounts.amountOf(holder) > 0) this.#departures++;
    this.#amounts.set(holder, 0);
  }

  #idlest(except: Holder): Holder | undefined {
    const [idlest] = this.#amounts.byParty.keys();
    return idlest === except ? undefined : idlest;
  }
}

/**
 * A limit for a resource that several parties share and cannot give back on demand. A party that is
 * alone is not limited here, because it has a limit of its own. Each party may always have `floor`,
 * so none starves.
 */
export class Allowance<Party> {
  readonly #limit: number;
  readonly #floor: number;
  readonly #amounts = new Amounts<Party>();

  constructor(limit: number, floor: number) {
    this.#limit = limit;
    this.#floor = floor;
  }

  /** Returns the parties that use some of the resource. */
  parties(): readonly Party[] {
    return [...this.#amounts.byParty.keys()];
  }

  /** Returns how much more the party may take. */
  room(party: Party): number {
    const { total } = this.#amounts;
    const own = this.#amounts.amountOf(party);
    if (own === total) return Number.POSITIVE_INFINITY;
    return Math.max(0, this.#limit - total, this.#floor - own);
  }

  add(party: Party, amount: number): void {
    this.set(party, this.#amounts.amountOf(party) + amount);
  }

  set(party: Party, amount: number): void {
    this.#amounts.set(party, amount);
  }
}
