import type { Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { DEFAULT_LEASE_MS, MAX_LEASE_MS, MIN_LEASE_MS } from "../common/limits.ts";
import { unknownGroup } from "../common/log-errors.ts";
import { DEFAULT_LOG, isDefaultLog } from "../common/log-id.ts";
import { partitionsOfName, progressOf } from "../common/producer-routing.ts";
import { topicOf } from "../common/topics.ts";
import type { LogApi } from "../node/node-api.ts";
import type {
  PositionOpened,
  PositionStatus,
  GroupPlace,
} from "../features/groups/positions-api.ts";
import { filterText } from "../features/groups/group-filter.ts";
import type { KafkaGroupsApi } from "../features/groups/kafka-groups-api.ts";
import type { Share } from "../features/groups/sharing.ts";
import type { SourceId } from "../statemachine/positions.ts";
import { accept, type ServerCall, type ServerDuplex } from "../wire/call-network.ts";
import type {
  ForgetNameRequest,
  JoinGroup,
  JoinGroupRequest,
  JoinGroupResponse,
  NamesRequest,
  NamesResponse,
  OpenNameRequest,
  OpenNameResponse,
  SeekGroupRequest,
  StoreProgressRequest,
  StoreProgressResponse,
} from "../wire/messages/log-messages.ts";
import type { Received } from "../wire/method.ts";
import { confirmedLogs, confirmLeader } from "./confirmation.ts";
import type { ServiceContext } from "./context.ts";
import { measureLags } from "./group-lags.ts";
import {
  checkedSource,
  checkedTopic,
  checkKafkaGroup,
  describeSources,
  onlyObserves,
  retentionWarning,
} from "./group-sources.ts";
import { countPartitions } from "./logs.ts";
import { firstLine } from "./work-options.ts";

/** Handles `OpenName`: gives the caller the producer name and the sequence to continue with. */
export async function openName(
  { log }: ServiceContext,
  { forRequest = false, forTopic, holder, name, partitions, resumes }: OpenNameRequest,
): Promise<OpenNameResponse> {
  const { positions } = log.replica();
  const opened = await (forRequest
    ? positions.openRequest(name, holder, partitions)
    : positions.open("producer", name, { forTopic, holder, resumes }));
  const { id: producerId, epoch, next, term, barrier, progress = null } = opened;
  const batch = forRequest ? undefined : positions.find("producer", name)?.latest.at(-1);
  const last = { lastBatchOffset: batch?.offset, lastBatchSequence: batch?.sequence };
  return { producerId, producerEpoch: epoch, nextSequence: next, term, barrier, progress, ...last };
}

/** Handles `StoreProgress`. */
export async function storeProgress(
  { log, node }: ServiceContext,
  { holder, name, progress: given }: StoreProgressRequest,
): Promise<StoreProgressResponse> {
  const progress = progressOf(given);
  if (progress === undefined && given !== null) {
    throw new LogError("INVALID_ARGUMENT", "the progress has no valid steps", {
      hint: "their sequences must not fall, and their partitions must rise from 2 on",
    });
  }

  // Later producers believe this number.
  const partitions = partitionsOfName(progress);
  if (partitions > 1 && (await countPartitions(node, topicOf(log.name))) < partitions) {
    throw new LogError("UNAVAILABLE", `${log.nodeId} does not know ${partitions} partitions yet`);
  }
  return { isFenced: !(await log.replica().positions.storeProgress(name, holder, progress)) };
}

/** Handles `Names`: lists the producers and groups, with the log's offsets for computing lag. */
export async function names(
  { node, log, scheduler }: ServiceContext,
  { local = false }: NamesRequest,
  _signal: AbortSignal,
  call: ServerCall,
): Promise<NamesResponse> {
  const isConfirmed = !local && (await confirmedLogs([log], scheduler)).has(log);
  const { highWatermark, logStartOffset } = log.status();
  const stored = log.replica().positions.all();
  const ofStored = await describeSources(node, stored, call);
  await measureLags(node, [log]);

  const assumed = log.replica().positions.assumed();
  const positions = [...stored, ...assumed];
  const sources = new Map([...ofStored, ...(await describeSources(node, assumed, call))]);

  const activityOf = (id: number) => {
    const source = sources.get(id);
    // `source` is the log that this group reads. Its name is empty if the caller may not see that
    // log, and then the group's activity is hidden too.
    if (source?.name === "") return undefined;
    return log.replica().positions.activityOf(id, source ?? { highWatermark, logStartOffset });
  };

  // Leave out Kafka producers, because users do not name them. Also leave out a Kafka group's
  // position if its topic is gone.
  const isListed = ({ id, kind }: PositionStatus): boolean =>
    kind !== "kafkaProducer" && (kind !== "kafkaGroup" || sources.get(id)?.name !== undefined);
  const found = positions
    .filter(isListed)
    .map(({ epoch, id, kind, name, next, progress, usedMs, wholeTopic }) => ({
      kind,
      ...(name !== undefined && { name }),
      producerId: id,
      producerEpoch: epoch,
      next,
      usedTimestamp: usedMs,
      source: sources.get(id) ?? null,
      activity: activityOf(id) ?? null,
      ...(wholeTopic !== undefined && { wholeTopic }),
      ...(progress && progress.inOrder !== true && { storedBelow: progress.storedBelow }),
    }));

  return {
    names: found,
    highWatermark,
    logStartOffset,
    ...(!isConfirmed && { unconfirmed: true }),
  };
}

/** Handles `SeekGroup`: sets the position of a consumer group. */
export async function seekGroup(
  context: ServiceContext,
  request: SeekGroupRequest,
  _signal: AbortSignal,
  call: ServerCall,
): Promise<object> {
  const { log, node } = context;
  const {
    create = false,
    group,
    kafkaGroup,
    newFilter,
    nextOffset,
    sourceId,
    wholeTopic,
  } = request;
  if (kafkaGroup === undefined) {
    const source = checkedSource(context, group, sourceId, call);
    if (!create) await requireGroup(log, "group", group);
    const observes = onlyObserves(node, source, call);
    await log
      .replica()
      .positions.seek(group, nextOffset as Offset, source, { newFilter, observes, wholeTopic });
  } else {
    const topic = checkedTopic(node, kafkaGroup, sourceId ?? DEFAULT_LOG.id, call);
    checkKafkaGroup(context, kafkaGroup, "read", call);
    const groups = kafkaGroupsOf(log);
    if (!create) await requireGroup(log, "kafkaGroup", kafkaGroup);
    await groups.seek(kafkaGroup, topic, nextOffset);
  }
  return {};
}

/** A seek of a misspelled name would create a group, and leave the real one where it is. */
async function requireGroup(
  log: LogApi,
  kind: "group" | "kafkaGroup",
  name: string,
): Promise<void> {
  const exists = await log.replica().positions.exists(kind, name);
  if (!exists) throw unknownGroup(name, kind === "kafkaGroup");
}

function kafkaGroupsOf(log: LogApi): KafkaGroupsApi {
  if (isDefaultLog(log)) return log.replica().positions.kafkaGroups;
  throw new LogError("INVALID_ARGUMENT", "only the default log has Kafka groups");
}

/** Handles `ForgetName`: deletes a named producer or a consumer group. */
export async function forgetName(
  context: ServiceContext,
  { kind, name }: ForgetNameRequest,
  _signal: AbortSignal,
  call: ServerCall,
): Promise<object> {
  const { log } = context;
  if (kind !== "producer" && kind !== "group" && kind !== "kafkaGroup") {
    throw new LogError(
      "INVALID_ARGUMENT",
      `kind is "${kind}": give "producer" or "group", or "kafkaGroup"`,
    );
  }

  await confirmLeader(log);
  if (kind === "kafkaGroup") {
    checkKafkaGroup(context, name, "admin", call);
    await kafkaGroupsOf(log).forget(name);
  } else await log.replica().positions.forget(kind, name);
  return {};
}

const MAX_MEMBER_ID_LENGTH = 64;

type Call = ServerDuplex<JoinGroupRequest, JoinGroupResponse>;

/** Handles `JoinGroup`. The caller is a member of the group for as long as the stream is open. */
export function joinGroup(context: ServiceContext, call: Call): void {
  new GroupStream(context, call).start();
}

interface Commit {
  readonly next: Offset;
  readonly mayGoBack: boolean;
  readonly passedFrom: number | undefined;
}

class GroupStream {
  readonly #context: ServiceContext;
  readonly #call: Call;
  #place: GroupPlace | undefined;
  #opened: PositionOpened | undefined;
  #share: Share | undefined;
  #committing = false;
  /** The position to commit next, once the commit in progress has been applied. */
  #wanted: Commit | undefined;
  /** The time at which the member has sent its newest message, on its own clock. */
  #sentMs: number | undefined;
  #ended = false;

  constructor(context: ServiceContext, call: Call) {
    this.#context = context;
    this.#call = call;
  }

  start(): void {
    const { calls } = this.#context;
    this.#call.listen({
      message: (received) => this.#receive(received),
      end: () => this.#end(undefined),
      drain: () => this.#call.resume(),
    });
    const signal = calls.track(this.#call);
    const stop = () => this.#end(this.#call.cancelled ? undefined : LogError.from(signal.reason));
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop, { once: true });
  }

  #receive(received: Received<JoinGroupRequest>): void {
    if (this.#ended) return;
    try {
      const { commit, join, mayGoBack = false, passedFrom, sentMs, share } = accept(received);
      if ((this.#place === undefined) !== (join !== null)) {
        throw new LogError("INVALID_ARGUMENT", "the first message joins a group, and no other");
      }
      if (share) this.#share ??= checkedShare(share);
      this.#sentMs = sentMs ?? this.#sentMs;
      if (join !== null) this.#join(join);

      this.#place?.heard();
      if (sentMs !== undefined && this.#opened !== undefined) this.#answer({ renewedMs: sentMs });
      if (commit !== undefined) this.#commit({ next: commit as Offset, mayGoBack, passedFrom });
    } catch (thrown) {
      this.#end(LogError.from(thrown));
    }
  }

  #join(join: JoinGroup): void {
    const { epoch, firstMayRise, firstOffset, group, leaseMs, memberName = "", sourceId } = join;
    if (leaseMs !== 0 && (leaseMs < MIN_LEASE_MS || leaseMs > MAX_LEASE_MS)) {
      throw new LogError("INVALID_ARGUMENT", `lease_ms is ${leaseMs}`, {
        hint: `give a number from ${MIN_LEASE_MS} to ${MAX_LEASE_MS}`,
      });
    }

    const source = checkedSource(this.#context, group, sourceId, this.#call);
    this.#place = this.#context.log.replica().positions.join(group, {
      name: firstLine(memberName),
      leaseMs: leaseMs || DEFAULT_LEASE_MS,
      epoch,
      first: firstOffset as Offset,
      firstMayRise,
      source,
      observes: onlyObserves(this.#context.node, source, this.#call),
      wholeTopic: join.wholeTopic,
      filter: join.filter ? filterText(join.filter) : undefined,
      activated: (opened) => this.#activated(opened, source),
      share: () => this.#share,
      revoked: () => this.#call.write({ active: null, revoked: true }),
      ended: (reason) => this.#end(reason),
    });
  }

  #activated(opened: PositionOpened, source: SourceId | undefined): void {
    this.#opened = opened;
    const { epoch, id, next, passedFrom, term, tombstonesGoneTo } = opened;
    const active = {
      producerId: id,
      producerEpoch: epoch,
      nextOffset: next,
      term,
      tombstonesGoneTo,
      passedFrom,
    };
    const warning = retentionWarning(this.#context.node, source, this.#call);
    this.#call.write({ active, warning, renewedMs: this.#sentMs });
  }

  /** Reads no further request while the member does not read the answers. */
  #answer(answer: Pick<JoinGroupResponse, "committed" | "renewedMs">): void {
    if (!this.#ended && !this.#call.write({ active: null, ...answer })) this.#call.pause();
  }

  /**
   * Commits a position. Only one entry is in flight at a time, so a member that commits often
   * cannot write faster than the log accepts entries.
   */
  #commit(commit: Commit): void {
    if (this.#opened === undefined) {
      throw new LogError("INVALID_ARGUMENT", "only the active member of a group commits");
    }
    this.#wanted = commit;
    if (!this.#committing) void this.#commitWanted(this.#opened);
  }

  async #commitWanted({ epoch, id }: PositionOpened): Promise<void> {
    this.#committing = true;
    try {
      while (this.#wanted !== undefined && !this.#ended) {
        const { mayGoBack, next, passedFrom } = this.#wanted;
        this.#wanted = undefined;
        await this.#context.log.replica().positions.move(id, epoch, next, mayGoBack, passedFrom);
        this.#answer({ committed: next });
      }
    } catch (thrown) {
      this.#end(LogError.from(thrown));
    }
    this.#committing = false;
  }

  #end(reason: LogError | undefined): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#place?.leave(this.#call.cancelled);
    this.#call.end(reason);
  }
}

function checkedShare(share: Share): Share {
  const { length } = share.memberId;
  if (length > 0 && length <= MAX_MEMBER_ID_LENGTH) return share;
  throw new LogError("INVALID_ARGUMENT", `member_id has ${length} characters`, {
    hint: `give 1 to ${MAX_MEMBER_ID_LENGTH}`,
  });
}
