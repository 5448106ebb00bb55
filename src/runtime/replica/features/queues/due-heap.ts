/**
 * A job and the time at which it may run. This entry is stale once the job's attempt number differs
 * from `attempt`.
 */
export interface DueJob {
  readonly dueMs: number;
  readonly offset: number;
  readonly attempt: number;
}

const FIELDS = 3;
const SMALLEST = 2 * FIELDS;

/**
 * A min-heap of jobs, ordered by due time and then by offset. It stores plain numbers in one array,
 * so that a large heap creates no work for the garbage collector.
 */
export class DueHeap {
  #numbers = new Float64Array(SMALLEST);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** The earliest due time in the heap, or infinity if the heap is empty. */
  get dueMs(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : (this.#numbers[0] as number);
  }

  push(due: DueJob): void {
    if (FIELDS * this.#size === this.#numbers.length) this.#resize(2);
    let hole = this.#size++;
    while (hole > 0) {
      const parent = (hole - 1) >> 1;
      if (!isEarlier(due, this.#get(parent))) break;
      this.#set(hole, this.#get(parent));
      hole = parent;
    }
    this.#set(hole, due);
  }

  /** Removes and returns the earliest job, if it is due at `nowMs`. */
  pop(nowMs: number): DueJob | undefined {
    if (this.dueMs > nowMs) return undefined;
    const first = this.#get(0);
    const last = this.#get(--this.#size);

    let hole = 0;
    for (let child = 1; child < this.#size; child = 2 * hole + 1) {
      if (child + 1 < this.#size && isEarlier(this.#get(child + 1), this.#get(child))) child++;
      if (!isEarlier(this.#get(child), last)) break;
      this.#set(hole, this.#get(child));
      hole = child;
    }
    this.#set(hole, last);

    if (8 * (FIELDS * this.#size + SMALLEST) < this.#numbers.length) this.#resize(1 / 2);
    return first;
  }

  #get(at: number): DueJob {
    return {
      dueMs: this.#numbers[FIELDS * at] as number,
      offset: this.#numbers[FIELDS * at + 1] as number,
      attempt: this.#numbers[FIELDS * at + 2] as number,
    };
  }

  #set(at: number, { attempt, dueMs, offset }: DueJob): void {
    this.#numbers[FIELDS * at] = dueMs;
    this.#numbers[FIELDS * at + 1] = offset;
    this.#numbers[FIELDS * at + 2] = attempt;
  }

  #resize(factor: number): void {
    const numbers = new Float64Array(factor * this.#numbers.length);
    numbers.set(this.#numbers.subarray(0, FIELDS * this.#size));
    this.#numbers = numbers;
  }
}

function isEarlier(one: DueJob, other: DueJob): boolean {
  return one.dueMs < other.dueMs || (one.dueMs === other.dueMs && one.offset < other.offset);
}
