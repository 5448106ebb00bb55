import { LogError } from "../../common/errors.ts";
import { type Problem, problemsOf } from "../../common/problems.ts";
import { grants } from "../../common/rights.ts";
import { sizeText } from "../../common/text/event-text.ts";
import type { Feature } from "../../replica/feature.ts";
import type { RetentionPolicy } from "../../replica/truncation/retention-policy.ts";
import {
  awaitedJob,
  beyondLocalLimits,
  bytesOf,
  reaches,
  retained,
  type RetentionDecision,
  type RetentionInput,
} from "../../replica/truncation/retention.ts";
import { deletes } from "../../statemachine/settings.ts";
import { DEFAULT_SPACE_MARKS } from "../../storage/disk/reserve.ts";
import type { FeatureContext } from "../context.ts";
import { unprocessedText, type VisibilityCheck } from "./consumers.ts";

/** A log leaves as much room as it has held bytes, up to this many times the low disk mark. */
const ENOUGH_LOW_MARKS = 8;
/** It always leaves this part of them, because large disks differ more in their free space. */
const LEAST_PART = 1 / 10;

/** The segments on the disk that the log's settings would have removed by now. */
interface Excess {
  readonly bytes: number;
  /** How much the log can grow before `retention.bytes` deletes them whoever holds them. */
  readonly growthBytes: number;
  readonly holder: (maySee: VisibilityCheck) => string;
  readonly hint: string;
}

/**
 * Refuses the records of a log that is held beyond its retention when the leader's disk runs short,
 * so that the other logs keep their room (docs/reference/storage.md#a-held-log-on-a-full-disk).
 */
export class HeldRoom implements Feature, RetentionPolicy {
  readonly retention: RetentionPolicy = this;
  readonly #context: FeatureContext;
  #excess: Excess | undefined;

  constructor(context: FeatureContext) {
    this.#context = context;
  }

  adapt(input: RetentionInput, decision: RetentionDecision): RetentionDecision {
    this.#excess = movesToRemote(input) ? notUploaded(input) : unprocessed(input, decision);
    return decision;
  }

  leaderChanged(): void {
    if (this.#context.leader.role !== "leader") this.#excess = undefined;
  }

  check(): boolean {
    return this.#excess !== undefined;
  }

  lackOfRoom(rights: readonly string[] = []): LogError | undefined {
    const excess = this.#excess;
    if (excess === undefined || !this.#isCrowding(excess)) return undefined;

    const { leaderId, term } = this.#context.leader;
    const holder = excess.holder((log) => grants(rights, "inspect", log));
    const message =
      `disk space is short on ${leaderId}, and the log keeps ${sizeText(excess.bytes)} ` +
      `beyond its limits: ${holder}`;
    return new LogError("STORAGE_FULL", message, { term, hint: excess.hint });
  }

  problems(): readonly Problem[] {
    return problemsOf({ heldLogFull: this.lackOfRoom()?.message });
  }

  #isCrowding({ bytes, growthBytes }: Excess): boolean {
    const { budgets, directory, options } = this.#context;
    // A low disk refuses the records of all logs, and its node hands them over.
    if (budgets.lowDisk.isLow) return false;

    const { lowBytes } = options.space ?? DEFAULT_SPACE_MARKS;
    const wanted = Math.max(Math.min(bytes, ENOUGH_LOW_MARKS * lowBytes), LEAST_PART * bytes);
    return directory.space.roomBytes < Math.min(wanted, growthBytes);
  }
}

/** Such a log keeps the records of slow consumers in the remote store, and not on the disks. */
function movesToRemote({ settings }: RetentionInput): boolean {
  const { localRetentionBytes, localRetentionMs, remoteStorageEnable } = settings;
  return remoteStorageEnable && (localRetentionBytes ?? localRetentionMs) !== undefined;
}

function unprocessed(input: RetentionInput, decision: RetentionDecision): Excess | undefined {
  const held = new Set([...decision.awaited, ...decision.uncompacted]);
  const local = [...held].filter(({ state }) => state !== "remote");
  const [oldest] = local;
  if (oldest === undefined) return undefined;

  // The slowest consumer may be a group, for which neither `retention.ms` nor compaction waits.
  const job = awaitedJob(input);
  const needed = reaches(oldest, job) ? job : input.unprocessed();
  if (needed === undefined) return undefined;

  return {
    bytes: bytesOf(local),
    growthBytes: untilSizeLimit(input),
    holder: (maySee) => unprocessedText(needed, maySee),
    hint: "let those records be processed, retry a parked job, or free space; appends then go on",
  };
}

function notUploaded(input: RetentionInput): Excess | undefined {
  const uploadedTo = input.remote.at(-1)?.lastIndex ?? 0;
  const waiting = beyondLocalLimits(input).filter(({ lastIndex }) => lastIndex > uploadedTo);
  if (waiting.length === 0) return undefined;

  return {
    bytes: bytesOf(waiting),
    growthBytes: untilSizeLimit(input),
    holder: () => "the remote storage does not have these segments yet",
    hint: "see `balsa check` for the remote storage, or free space; appends then go on",
  };
}

function untilSizeLimit(input: RetentionInput): number {
  const { settings } = input;
  const { retentionBytes, retentionKeepUnprocessed } = settings;
  const isLimited = retentionBytes !== undefined && deletes(settings) && !retentionKeepUnprocessed;
  return isLimited ? retentionBytes - bytesOf(retained(input)) : Infinity;
}
