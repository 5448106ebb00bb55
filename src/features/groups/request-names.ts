// A request name is the name of a producer that appends one request, such as an HTTP request with
// an `Idempotency-Key`. A busy log sees millions, so they expire soon and use up no epochs.
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { LogError } from "../../common/errors.ts";
import { QUEUE_ID_BASE, REQUEST_ID_BASE } from "../../common/frame.ts";
import { MAX_REQUEST_NAMES, REQUEST_NAME_MS } from "../../common/limits.ts";
import type { TopicProgress } from "../../common/producer-routing.ts";
import { requireVersion } from "../../replica/cluster-versions.ts";
import type {
  NamedPosition,
  PositionControl,
  PositionTable,
  OpenedPosition,
} from "../../statemachine/positions.ts";
import type { FeatureContext } from "../context.ts";
import type { PositionChanges } from "./position-changes.ts";
import { checkName, hashOf } from "./position-names.ts";
import type { PositionOpened } from "./positions-api.ts";

const REQUEST_IDS = QUEUE_ID_BASE - REQUEST_ID_BASE;
/** One opening deletes at most this many names, which keeps its entry small. */
const MAX_FORGOTTEN = 256;

/** An opening of a request name, as the leader is about to stamp it. */
interface RequestOpening {
  readonly hash: string;
  /** A hash of the request's content. */
  readonly holder: number;
  /** The index that the opening's first entry gets. */
  readonly index: number;
  readonly nowMs: number;
  /** The number of partitions that the topic has now, if this is its partition 0. */
  readonly partitions?: number | undefined;
}

/**
 * @throws LogError PRODUCER_FENCED if the log has records of another request under the name, or
 *   BACKPRESSURE if a name that must stay has the next id
 */
export async function openRequestName(
  context: FeatureContext,
  changes: PositionChanges,
  name: string,
  holder: number,
  partitions?: number,
): Promise<PositionOpened> {
  checkName("request", name);
  const { log, time } = context;
  const hash = hashOf("request", name);

  let opened: OpenedPosition | undefined;
  const { offset, term } = await changes.propose((positions) => {
    requireVersion(context, SINCE_VERSION.requestNames, "a name for one request");
    const [index, nowMs] = [log.tail.last.index + 1, time.nowMs(log.tail.timestamp)];
    const entries = requestEntries(positions, { hash, holder, index, nowMs, partitions });
    opened = entries.find((entry) => entry.control === "open")?.opened;
    return entries;
  });

  const { epoch, id, next, progress } = opened as OpenedPosition;
  return { id, epoch, next, term, barrier: offset, ...(progress && { progress }) };
}

/** Returns the entries that open a request name, and that delete the names which are due. */
export function requestEntries(
  positions: PositionTable,
  { hash, holder, index, nowMs, partitions = 1 }: RequestOpening,
): readonly PositionControl[] {
  const isExpired = (usedMs: number): boolean => usedMs + REQUEST_NAME_MS < nowMs;
  const known = positions.find("request", hash);
  const earlier = known === undefined || isExpired(known.usedMs) ? undefined : known;
  const next = earlier?.next ?? 0;
  // A request that has stored nothing may be corrected. But other partitions may have its records.
  const isRepeat = next > 0 || earlier?.progress !== undefined;
  if (isRepeat && earlier?.holder !== holder) {
    throw new LogError("PRODUCER_FENCED", "the name belongs to another request", {
      hint: "give each request a name of its own",
    });
  }

  // A repeat gets a new id, which fences the earlier attempt.
  const forgets = new Set(known && [known.id]);
  // A full table refuses nobody. That would limit the rate of all requests for the sake of a late
  // repeat, and the sender of a webhook may drop what is refused.
  for (const id of positions.requests) {
    const { usedMs } = positions.get(id) as NamedPosition;
    const isFull = positions.requests.size - forgets.size >= MAX_REQUEST_NAMES;
    if (!isFull && (!isExpired(usedMs) || forgets.size >= MAX_FORGOTTEN)) break;
    forgets.add(id);
  }

  // The ids are used in a circle, and the epoch counts the rounds. So no pair is used twice.
  const id = REQUEST_ID_BASE + (index % REQUEST_IDS);
  const epoch = Math.floor(index / REQUEST_IDS) + 1;
  const replaced = positions.get(id);
  if (replaced !== undefined && !forgets.has(id) && !isExpired(replaced.usedMs)) {
    throw new LogError("BACKPRESSURE", "the log cannot take a new Idempotency-Key just now", {
      hint: "try again",
    });
  }

  // The name itself is left out, because nothing lists it.
  const named = { id, epoch, hash, holder, name: "", encrypted: false, next };
  const progress = isRepeat ? earlier?.progress : spreadOver(partitions);
  const opened = { ...named, ...(progress && { progress }) };
  return [
    ...(replaced === undefined ? [] : [{ control: "forget", id } as const]),
    { control: "open", opened: { kind: "request", ...opened }, forgets: [...forgets] },
  ];
}

function spreadOver(partitions: number): TopicProgress | undefined {
  return partitions > 1 ? { steps: [{ partitions, sequence: 0 }], storedBelow: 0 } : undefined;
}
