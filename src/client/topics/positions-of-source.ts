import { LogError } from "../../common/errors.ts";
import { homeOfPosition, positionName, possibleHomes } from "../../common/position-of-partition.ts";
import { Scope } from "../../common/scope.ts";
import { type CallOptions, type ClientContext, logIdOf } from "../connection/calls.ts";
import { Topic } from "./topic.ts";

/** Where a group or a queue stores its position for one partition of its source. */
export interface PositionPlace {
  /** The partition of the group's or the queue's own log. */
  readonly home: ClientContext;
  readonly name: string;
}

/** Returns whether the partition has a position of this name. A "no" needs a majority's word. */
export type HasPosition = (
  partition: ClientContext,
  name: string,
  options: CallOptions,
) => Promise<boolean>;

/**
 * Finds the position for one partition of a source, or else the place for a new one.
 * @param own the handle of the log that has the group or the queue
 * @param source one of the partitions that the source's name means
 * @param index its index among them, so 0 for a source such as `orders@2`
 */
export async function placeOfPosition(
  own: ClientContext,
  groupOrQueue: string,
  source: ClientContext,
  index: number,
  hasPosition: HasPosition,
  options: CallOptions = {},
): Promise<PositionPlace> {
  const name = positionName(groupOrQueue, index);
  if (index === 0) return { home: own, name };

  const home = await homeOfNewPosition(own, source, options);
  const { known } = Topic.of(own);
  if (known.length === 1) return { home, name };
  const candidates = possibleHomes(index, known.length).map((at) => known[at] as ClientContext);
  return { home: (await firstThatHas(candidates, name, hasPosition, options)) ?? home, name };
}

/** Returns the partition of `own` that stores a new position for a partition of the source. */
export async function homeOfNewPosition(
  own: ClientContext,
  source: ClientContext,
  options: CallOptions,
): Promise<ClientContext> {
  // The source comes first, so that the list has all partitions that are older than it.
  const id = await logIdOf(source, options);
  const partitions = await Topic.of(own).current(options);
  if (partitions.length === 1) return own;

  const ids = await Promise.all(partitions.map((one) => logIdOf(one, options)));
  const { partition } = source.binding;
  return partitions[homeOfPosition({ partition, id }, ids)] as ClientContext;
}

/** Asks all at once, so that a broken partition does not hide a position in another. */
async function firstThatHas(
  candidates: readonly ClientContext[],
  name: string,
  hasPosition: HasPosition,
  options: CallOptions,
): Promise<ClientContext | undefined> {
  using search = new Scope().follow(options.signal);
  let found: ClientContext | undefined;
  const answers = await Promise.allSettled(
    candidates.map(async (partition) => {
      if (!(await hasPosition(partition, name, { ...options, signal: search.signal }))) return;
      found ??= partition;
      search.end(new LogError("CLOSED", "the position was found"));
    }),
  );

  const failure = answers.find((answer) => answer.status === "rejected");
  if (found === undefined && failure !== undefined) throw failure.reason;
  return found;
}
