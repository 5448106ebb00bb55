import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { Cancel } from "../../../common/ports.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { CursorOpened, CursorsApi, GroupMember, GroupPlace } from "../appends/append-api.ts";

/** A member, and when the leader last heard from it: milliseconds of the monotonic clock. */
interface Seat {
  readonly member: GroupMember;
  heardMs: number;
  /** When the leader saw that only the last part of the lease is left. */
  overdueMs?: number | undefined;
}

/**
 * A leader that was paused finds its timers expired before it has read the heartbeats that arrived
 * meanwhile. So this share of a lease begins only when the leader has seen the end of the rest.
 */
const LAST_PART = 0.1;

/** Long before a log of cluster version 5 forgets a name. */
const RENEW_EVERY_MS = 86_400_000;

type Context = Pick<ReplicaContext, "clock" | "scheduler">;

/**
 * The members of one group, as the leader knows them: one is active, the others wait. The leader
 * measures the lease of the active one on its own clock. That decides only when another one takes
 * over; what fences the old one is the epoch that the new one gets in the log. So a wrong clock
 * never lets two members commit.
 */
export class GroupCoordinator {
  readonly #context: Context;
  readonly #cursors: Pick<CursorsApi, "find" | "move" | "open">;
  readonly #name: string;
  #inheritedMs: number | undefined;
  /** The active member is the first, while it has its place. */
  #seats: Seat[] = [];
  #active: Seat | undefined;
  /** It becomes active when its entry is applied. */
  #next: Seat | undefined;
  #cancel: Cancel | undefined;
  #renewedMs: number;

  /**
   * @param inheritedMs when this node became the leader, if a member that was active under an
   *   earlier one may still come back
   */
  constructor(
    context: Context,
    cursors: Pick<CursorsApi, "find" | "move" | "open">,
    name: string,
    inheritedMs: number | undefined,
  ) {
    this.#context = context;
    this.#cursors = cursors;
    this.#name = name;
    this.#inheritedMs = inheritedMs;
    this.#renewedMs = context.clock.nowMs();
  }

  get empty(): boolean {
    return this.#seats.length === 0;
  }

  get firstMember(): GroupMember | undefined {
    return this.#seats[0]?.member;
  }

  join(member: GroupMember): GroupPlace {
    const seat: Seat = { member, heardMs: this.#context.clock.nowMs() };
    this.#seats.push(seat);
    this.#assignPlace();
    return {
      heard: () => {
        seat.heardMs = this.#context.clock.nowMs();
        seat.overdueMs = undefined;
        if (seat === this.#active) this.#renew(seat.heardMs);
      },
      leave: () => {
        this.#remove(seat);
        this.#assignPlace();
      },
    };
  }

  /** A group that is read and gets no records counts as used. */
  #renew(nowMs: number): void {
    if (nowMs - this.#renewedMs < RENEW_EVERY_MS) return;
    this.#renewedMs = nowMs;
    const group = this.#cursors.find("group", this.#name);
    if (group === undefined) return;
    // Moves nothing: a group never goes back. A failure is made good by the next sign of life.
    this.#cursors.move(group.id, group.epoch, Offset(0)).catch(() => (this.#renewedMs = 0));
  }

  /** All members have to join again. */
  end(reason: LogError): void {
    this.#cancel?.();
    const seats = this.#seats;
    this.#seats = [];
    this.#active = undefined;
    this.#next = undefined;
    for (const { member } of seats) member.ended(reason);
  }

  #remove(seat: Seat): void {
    this.#seats = this.#seats.filter((one) => one !== seat);
    if (this.#active === seat) this.#active = undefined;
  }

  /** Gives the place of the active member to another one, if it is free or its lease has ended. */
  #assignPlace(): void {
    this.#cancel?.();
    if (this.#next !== undefined) return;
    const { epoch } = this.#cursors.find("group", this.#name) ?? {};
    const waiting = this.#seats.filter((seat) => seat !== this.#active);
    // The member that was active under the last leader goes on, if it comes back in time.
    const shortestLease = waiting.toSorted((a, b) => a.member.leaseMs - b.member.leaseMs)[0];
    const next = waiting.find(({ member }) => member.epoch === epoch) ?? shortestLease;
    if (next === undefined) return;
    const nowMs = this.#context.clock.nowMs();
    const untilMs =
      this.#active === undefined ? this.#freeAtMs(next, epoch) : nextLookMs(this.#active, nowMs);
    if (untilMs <= nowMs) this.#open(next);
    else this.#cancel = this.#context.scheduler.after(untilMs - nowMs, () => this.#assignPlace());
  }

  #freeAtMs({ member }: Seat, epoch: number | undefined): number {
    if (this.#inheritedMs === undefined || epoch === undefined || epoch === member.epoch) return 0;
    return this.#inheritedMs + member.leaseMs;
  }

  #open(next: Seat): void {
    this.#next = next;
    const { first, source } = next.member;
    this.#cursors.open("group", this.#name, { first, source }).then(
      (opened) => this.#opened(next, opened),
      (thrown: unknown) => {
        if (this.#next === next) this.end(LogError.from(thrown));
      },
    );
  }

  #opened(next: Seat, opened: CursorOpened): void {
    // All had to leave meanwhile.
    if (this.#next !== next) return;
    this.#inheritedMs = undefined;
    const replaced = this.#seats.filter((seat) => {
      return seat === this.#active || (seat !== next && seat.member.epoch !== 0);
    });
    for (const seat of replaced) this.#remove(seat);
    if (this.#seats.includes(next)) {
      this.#active = next;
      // It may have waited without a sign of life.
      next.heardMs = this.#context.clock.nowMs();
      next.member.activated(opened);
    }
    this.#next = undefined;
    // They leave when they hear it, which looks for the next member again.
    for (const { member } of replaced)
      member.ended(
        new LogError("PRODUCER_FENCED", `another member reads for the group ${this.#name} now`, {
          hint: "nothing was heard of this one for longer than its lease: join again",
        }),
      );
    this.#assignPlace();
  }
}

/** When the next part of the active member's lease ends; not after `nowMs` if all of it is over. */
function nextLookMs(seat: Seat, nowMs: number): number {
  const { leaseMs } = seat.member;
  const lastMs = Math.ceil(leaseMs * LAST_PART);
  const dueMs = seat.heardMs + leaseMs - lastMs;
  if (nowMs < dueMs) return dueMs;
  seat.overdueMs ??= nowMs;
  return seat.overdueMs + lastMs;
}
