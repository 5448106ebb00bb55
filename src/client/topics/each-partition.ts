// This file makes a call in all partitions of a topic.
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import type { NonEmptyArray } from "../../common/topics.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
  withOutcome,
} from "../connection/calls.ts";
import { Topic } from "./topic.ts";

/** The result of a call on a topic. */
export type OfTopic<Result> = Result & {
  /** The result in each partition, if the topic has several. `log` is a name such as `orders@0`. */
  readonly partitions?: readonly (Result & { readonly log: string })[];
};

type CallInPartition<Result> = (partition: ClientContext, options: CallOptions) => Promise<Result>;

/**
 * Like `Promise.all`, but rejects only after all calls have ended, so that a failure in one
 * partition does not cut the calls in the other partitions short.
 */
export async function allOrFirstError<Result>(
  calls: readonly Promise<Result>[],
): Promise<readonly Result[]> {
  await Promise.allSettled(calls);
  return Promise.all(calls);
}

/** Makes all changes at once. If only some fail, the outcome of the error is `unknown`. */
export async function allChanges<Item, Result>(
  items: readonly Item[],
  change: (item: Item) => Promise<Result>,
): Promise<readonly Result[]> {
  const calls = items.map(change);
  const isPartlyDone = (await Promise.allSettled(calls)).some(
    ({ status }) => status === "fulfilled",
  );
  return Promise.all(calls).catch((thrown: unknown) => {
    throw withOutcome(LogError.from(thrown), isPartlyDone);
  });
}

/** Returns the partitions that one node knows now. It needs no majority if the name is resolved. */
export async function knownPartitions(
  context: ClientContext,
  { signal, timeoutMs }: CallOptions,
): Promise<readonly ClientContext[]> {
  const { binding, forLog } = context;
  if (binding.meansTopic) {
    const request = { name: binding.topic, consistency: "CONSISTENCY_LOCAL" } as const;
    const cluster = forLog(DEFAULT_LOG_NAME);
    binding.resolved(
      await callCluster(cluster, "read", "ResolveLog", request, { signal, timeoutMs }),
    );
  }
  return Topic.of(context).known;
}

/** Asks each partition that the handle's name means. It works where the call itself does. */
export async function askEachPartition<Result>(
  context: ClientContext,
  options: CallOptions | undefined,
  ask: CallInPartition<Result>,
): Promise<NonEmptyArray<Result>> {
  const { binding } = context;
  if (!binding.meansTopic) return [await ask(context, options ?? {})];

  using scope = openScope(context, options);
  const within = { ...options, signal: scope.signal };
  // The first call of a handle looks up the name, and so learns the number of partitions.
  const lookUp = binding.isResolved ? knownPartitions(context, within) : undefined;
  const [first] = await Promise.all([ask(context, within), lookUp]);
  const further = Topic.of(context).known.slice(1);
  return [first, ...(await Promise.all(further.map((one) => ask(one, within))))];
}

/**
 * Returns the answer of each partition to `ask`, in the order of the partitions. Partitions that an
 * answer reveals are asked too. It fails if one partition fails.
 */
export async function askAllPartitions<Answer extends { readonly partitions?: number | undefined }>(
  context: ClientContext,
  ask: (partition: ClientContext) => Promise<Answer>,
): Promise<Answer[]> {
  const topic = Topic.of(context);
  const answers: Answer[] = [];
  while (answers.length < topic.known.length) {
    answers.push(...(await Promise.all(topic.known.slice(answers.length).map(ask))));
    context.binding.heardOfPartitions(answers[0]?.partitions);
  }
  return answers;
}

/** Changes each partition that the handle's name means, all at once. */
export async function changeEachPartition<Result>(
  context: ClientContext,
  options: CallOptions | undefined,
  change: CallInPartition<Result>,
): Promise<NonEmptyArray<Result>> {
  if (!context.binding.meansTopic) return [await change(context, options ?? {})];

  // The caller's timeout covers the lookup and the changes together.
  using scope = openScope(context, options);
  const within = { ...options, signal: scope.signal };
  const partitions = await Topic.of(context).current(within);
  return (await allChanges(partitions, (one) => change(one, within))) as NonEmptyArray<Result>;
}

/** Returns the only result, or else the joined one with a row for each partition. */
export function ofTopic<Result extends object>(
  context: ClientContext,
  results: NonEmptyArray<Result>,
  join: (all: NonEmptyArray<Result>) => Result,
): OfTopic<Result> {
  if (results.length === 1) return results[0];
  const { known } = Topic.of(context);
  const partitions = results.map((result, at) => {
    return { log: (known[at] as ClientContext).binding.key, ...result };
  });
  return { ...join(results), partitions };
}
