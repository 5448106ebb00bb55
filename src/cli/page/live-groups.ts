import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { isSamePartition } from "../../common/partition-name.ts";
import type { Clock } from "../../common/platform.ts";
import type { GroupPicture, GroupsPicture } from "../../common/scene/scene.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { namesText } from "../../common/topics.ts";
import { requestErrorOf } from "./request-error.ts";

const LOGS_AT_ONCE = 16;
/** The page asks every second. A log that has no group for it is asked again after this time. */
const OTHERS_EVERY_MS = 10_000;

/** A log, and the node that knows its groups best. */
export interface LocatedLog {
  readonly id: LogId;
  readonly name: string;
  /** The leader, or else any node that has the log. Undefined if none answers. */
  readonly address: string | undefined;
  readonly hasLeader: boolean;
}

/** Asks one node for the groups that a log stores. */
export type AskGroups = (id: LogId, address: string) => Promise<readonly GroupPicture[]>;

interface Answer {
  readonly askedMs: number;
  readonly groups: readonly GroupPicture[];
  readonly error?: LogError;
}

/**
 * Finds the groups that `balsa group list --log` shows: those that a log stores, and those that
 * read it. It asks the leaders, because only they know the members and the age of a lag.
 */
export class LiveGroups {
  readonly #clock: Pick<Clock, "nowMs">;
  #answers: ReadonlyMap<LogId, Answer> = new Map();

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** @throws RequestError if no node lists the groups of the log itself */
  async of(name: string, logs: readonly LocatedLog[], ask: AskGroups): Promise<GroupsPicture> {
    const isOwn = (log: LocatedLog) => isSamePartition(log.name, name);
    const readsIt = ({ source }: GroupPicture) => isSamePartition(source ?? "", name);
    const turns = new Semaphore(LOGS_AT_ONCE);
    const answerOf = async (log: LocatedLog): Promise<Answer> => {
      const known = this.#answers.get(log.id);
      const isOfOthers = !isOwn(log) && known?.groups.some(readsIt) === false;
      if (isOfOthers && this.#clock.nowMs() - known.askedMs < OTHERS_EVERY_MS) return known;
      return turns.run(() => this.#ask(log, ask));
    };
    const found = await Promise.all(
      logs.map(async (log) => ({ log, answer: await answerOf(log) })),
    );
    this.#answers = new Map(found.map(({ log, answer }) => [log.id, answer]));

    const own = found.find(({ log }) => isOwn(log))?.answer ?? { error: unanswered(name) };
    if (own.error !== undefined) throw requestErrorOf(own.error);

    const groups = found.flatMap(({ log, answer }) =>
      isOwn(log)
        ? answer.groups
        : answer.groups.filter(readsIt).map((group) => ({ ...group, storedIn: log.name })),
    );
    const silent = found.filter(({ answer: { error } }) => error && !isExpected(error));
    return {
      groups: groups.toSorted((a, b) => a.name.localeCompare(b.name)),
      leftOut: namesText(silent.map(({ log }) => log.name)) || undefined,
    };
  }

  async #ask({ id, name, address, hasLeader }: LocatedLog, ask: AskGroups): Promise<Answer> {
    const askedMs = this.#clock.nowMs();
    if (address === undefined) return { askedMs, groups: [], error: unanswered(name) };
    try {
      const groups = await ask(id, address);
      const marks = hasLeader ? {} : ({ unconfirmed: true } as const);
      return { askedMs, groups: groups.map((group) => ({ ...group, ...marks })) };
    } catch (thrown) {
      const error = LogError.from(thrown);
      return { askedMs, groups: [], error: isExpected(error) ? error : unanswered(name) };
    }
  }
}

/** A log may have been deleted, and the caller need not have a right to each. */
function isExpected({ code }: LogError): boolean {
  return code === "PERMISSION_DENIED" || code === "LOG_NOT_FOUND";
}

function unanswered(log: string): LogError {
  return new LogError("UNAVAILABLE", `no node answers for the log ${log}; the overview says why`);
}
