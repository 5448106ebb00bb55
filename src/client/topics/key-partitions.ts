// This file asks all partitions of a topic for a key. `common/key-location.ts` judges the answers.
import { partitionForCondition } from "../../common/key-location.ts";
import { within } from "../../common/scope.ts";
import type { GetResponse } from "../../wire/messages/log-messages.ts";
import { fenceOlderConditions, mayBeExtended } from "../../wire/records/condition-fence.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
} from "../connection/calls.ts";
import { Topic } from "./topic.ts";

/**
 * Returns the answer of each partition to `ask`, in the order of the partitions. Partitions that an
 * answer reveals are asked too. It fails if one partition fails, because that one may have the key.
 */
export async function askAllPartitions<Answer extends Pick<GetResponse, "partitions">>(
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

/** Returns the newest record of the key in each partition, or null where there is none. */
export async function keyRecords(
  context: ClientContext,
  key: string | Uint8Array,
  { signal, timeoutMs }: CallOptions = {},
): Promise<GetResponse["record"][]> {
  const request = { key: Buffer.from(key), consistency: "CONSISTENCY_LINEARIZABLE" } as const;
  const answers = await askAllPartitions(context, (partition) =>
    callCluster(partition, "read", "Get", request, { signal, timeoutMs }),
  );
  return answers.map(({ record }) => record);
}

/**
 * Returns the partition to which an append with a condition on this key must go, and the number of
 * partitions that were asked. That needs the right to read, unless the name means only one.
 * @throws LogError INVALID_ARGUMENT if the key is in several partitions
 */
export async function conditionPartition(
  context: ClientContext,
  key: string | Uint8Array,
  options: CallOptions = {},
): Promise<{ readonly found: ClientContext; readonly partitions: number }> {
  const topic = Topic.of(context);
  if ((await topic.resolved(options)).length === 1) return { found: context, partitions: 1 };

  for (;;) {
    const { known } = topic;
    const last = known.at(-1) as ClientContext;
    if (mayBeExtended(context.binding.id, last.binding.id)) await fenceOnce(known, options);
    const records = await keyRecords(context, key, options);
    if (records.length > known.length) continue;

    const found = known[partitionForCondition(context.binding.name, key, records)] as ClientContext;
    return { found, partitions: known.length };
  }
}

interface Fence {
  /** Tells a topic from an earlier one of the same name. */
  readonly firstId: string | undefined;
  readonly partitions: number;
  readonly done: Promise<void>;
}

/** The latest fences of each client, by the name of their topic. A client is known by `closing`. */
const fences = new WeakMap<AbortSignal, Map<string, Fence>>();

/** Concurrent calls share a fence. If the call that began it gives up, the next starts over. */
async function fenceOnce(known: readonly ClientContext[], options: CallOptions): Promise<void> {
  const first = known[0] as ClientContext;
  const { id: firstId, name } = first.binding;
  const ofClient = fences.getOrInsertComputed(first.closing, () => new Map());
  using scope = openScope(first, options);
  for (let shared = ofClient.get(name); shared !== undefined; shared = ofClient.get(name)) {
    if (shared.firstId !== firstId || shared.partitions < known.length) break;
    try {
      return await within(scope.signal, shared.done);
    } catch (thrown) {
      if (scope.signal.aborted) throw thrown;
    }
  }

  const done = fenceOlderConditions(known, (partition, request) =>
    callCluster(partition, "change", "Append", request, options),
  );
  ofClient.set(name, { firstId, partitions: known.length, done });
  done.catch(() => {
    if (ofClient.get(name)?.done === done) ofClient.delete(name);
  });
  await done;
}
