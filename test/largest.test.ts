// These tests build the largest entries, files and answers that the limits allow, and check that
// their readers accept them. Where that is too costly, they measure one part and multiply.
import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../src/common/brand.ts";
import { CLUSTER_VERSION } from "../src/common/cluster-version.ts";
import { FIRST_NAMED_ID } from "../src/common/frame.ts";
import * as limits from "../src/common/limits.ts";
import { NODE_LIMITS } from "../src/common/node-limits.ts";
import { objectName } from "../src/common/remote-segment.ts";
import { afterCrash } from "../src/features/queues/attempts.ts";
import {
  MIN_RUNNING_JOBS,
  RUNNING_JOB_BYTES,
  stateRoom,
} from "../src/features/queues/job-budget.ts";
import { bytesOf, OUTCOME_OVERHEAD_BYTES } from "../src/features/queues/joined-worker.ts";
import { type Control, decodeControl, encodeControl } from "../src/statemachine/control.ts";
import { MAX_NAME_BYTES, MAX_NAMES, REMEMBERED_APPENDS } from "../src/statemachine/positions.ts";
import { JOB_ROW_BYTES, OpenJobs } from "../src/statemachine/open-jobs.ts";
import { queuesImage } from "../src/statemachine/queue-image.ts";
import { type Queue, QueueTable } from "../src/statemachine/queues.ts";
import { DEFAULT_LOG_SETTINGS } from "../src/statemachine/settings.ts";
import { FOOTER_COUNTS } from "../src/storage/compaction/compacted-file.ts";
import {
  type CompactedFile,
  compactedName,
  encodeManifest,
  NOT_COMPACTED,
} from "../src/storage/compaction/manifest.ts";
import { decodeContents, encodeContents } from "../src/storage/snapshots/snapshot-contents.ts";
import { logService } from "../src/wire/protos.ts";
import { constantOf } from "./support/constants.ts";

const BIG = limits.MAX_RECEIVED_NUMBER;
const LOG = "999999-0123456789abcdef";
const hash = "f".repeat(32);
const many = <T>(count: number, one: T): T[] => Array.from({ length: count }, () => one);
/** Returns a text of which each character takes six bytes in JSON, more than encryption needs. */
const escaped = (length: number) => "\u0001".repeat(length);
const jsonBytes = (value: unknown) => Buffer.byteLength(JSON.stringify(value)) + 1;

const attempts = limits.MAX_JOB_ATTEMPTS;
const holder = { id: BIG, leaseMs: limits.MAX_LEASE_MS, maxAttempts: attempts, deadLetters: LOG };
const release = {
  offset: BIG,
  step: "run",
  delayMs: limits.MAX_JOB_DELAY_MS,
  failures: attempts,
  crashes: attempts,
} as const;
const job = { ...release, attempt: attempts, delayMs: 0, holder, keyHash: BIG, sinceMs: 2e12 };
const error = escaped(limits.MAX_JOB_ERROR_BYTES);
const name = escaped(MAX_NAME_BYTES);
const queue = { byKey: true, hash, name, source: LOG, window: limits.MAX_QUEUE_WINDOW };
const metadata = { encrypted: false, text: escaped(constantOf("MAX_COMMIT_METADATA")) };
const named = { id: FIRST_NAMED_ID, epoch: 2 ** 31, next: BIG };
const opened = {
  ...named,
  kind: "kafkaGroup",
  hash,
  name,
  encrypted: false,
  holder: BIG,
  source: LOG,
} as const;
const nodeId = "n".repeat(64);
const log = {
  id: LOG,
  name: "l".repeat(limits.MAX_LOG_NAME_LENGTH),
  voters: many(limits.MAX_MEMBERS, { nodeId, diskId: "d".repeat(64) }),
  preferred: many(limits.MAX_MEMBERS, nodeId),
  settings: DEFAULT_LOG_SETTINGS,
  clusterVersion: CLUSTER_VERSION,
  firstChain: 2 ** 32 - 1,
  addedAtEpoch: 2 ** 32 - 1,
};
const NO_CHANGE = {
  control: "deal",
  id: BIG,
  close: {},
  release: [],
  open: [],
  next: BIG,
  give: [],
} as const;

/** Returns a deal in which every part has reached its limit. */
function largestRound(): Control {
  const { jobRecordBytes, roundBytes } = NODE_LIMITS;
  const roundJobs = roundBytes / OUTCOME_OVERHEAD_BYTES;
  const id = { offset: BIG, attempt: 1, dead: false };
  const failed = Math.ceil(roundBytes / bytesOf({ id, error, results: undefined }));
  const open = many(jobRecordBytes / constantOf("RECORD_OVERHEAD_BYTES", "features/"), BIG);
  const workers = limits.MAX_QUEUE_WORKERS;
  const ownText = "e".repeat(100);
  return {
    ...NO_CHANGE,
    close: { lost: many(roundJobs, BIG), compacted: many(roundJobs, BIG) },
    letters: many(workers, { log: LOG, end: BIG }),
    release: [
      ...many(failed, { ...release, error }),
      ...many(2 * roundJobs + workers, { ...release, error: ownText }),
    ],
    open,
    keyHashes: open,
    runAt: many(open.length, ownText),
    give: many(workers, { holder, offsets: many((open.length + roundJobs) / workers, BIG) }),
  };
}

/** A list of members is JSON already, so none of its characters takes more than three bytes. */
const members = "€".repeat(constantOf("MAX_GENERATION_BYTES"));
const reencrypted = constantOf("ENTRY_BYTES", "features/") + members.length;

/** The largest controls of each kind, or none if a kind has no list and no text of a user. */
const LARGEST: Record<Control["control"], readonly Control[]> = {
  settings: [],
  roll: [],
  trim: [],
  snapshot: [],
  time: [],
  key: [],
  version: [],
  upload: [],
  uploaded: [],
  forget: [],
  stop: [],
  endGeneration: [],
  renewQueue: [],
  changeQueue: [],
  shiftQueues: [],
  deleteQueue: [],
  deleteLog: [],
  deleteTopic: [],
  erasedLog: [],
  hold: [],
  endHold: [],
  // The id of a ciphertext is shorter than the ciphertext, so the ids at most double the size.
  reencrypt: [{ control: "reencrypt", texts: { [hash]: "A".repeat(2 * reencrypted) } }],
  erased: [
    {
      control: "erased",
      objects: many(
        constantOf("MAX_ERASED"),
        objectName(`${nodeId}/${LOG}`, LogIndex(BIG), hash.slice(16)),
      ),
    },
  ],
  open: [{ control: "open", opened: { ...opened, metadata }, forgets: many(MAX_NAMES, named.id) }],
  position: [{ control: "position", ...named, metadata }],
  generation: [{ control: "generation", hash, revision: hash, encrypted: false, text: members }],
  createQueue: [{ control: "createQueue", queue, next: BIG }],
  deal: [largestRound(), { ...NO_CHANGE, release: many(limits.MAX_OPEN_JOBS, release) }],
  createLog: [{ control: "createLog", log }],
  createLogs: [{ control: "createLogs", logs: many(limits.MAX_LOGS, log) }],
  consumerLogs: [
    {
      control: "consumerLogs",
      complete: true,
      logs: many(limits.MAX_LOGS, { id: LOG, index: BIG }),
    },
  ],
};

describe("The largest control entry", () => {
  it.each(Object.values(LARGEST).flat())("of the kind $control can be read", (control) => {
    const payload = encodeControl(control);
    expect(payload.length).toBeLessThanOrEqual(limits.MAX_BATCH_BYTES);
    expect(decodeControl(payload).control).toBe(control.control);
  });

  it("of release 0.5.0, which takes back a whole window of jobs, can be read", () => {
    const bytes = jsonBytes(afterCrash({ ...job, crashes: 10, failures: 10 }, holder, false));
    expect(limits.MAX_QUEUE_WINDOW * bytes).toBeLessThan(limits.MAX_STORED_CONTROL_BYTES);
    expect(limits.MAX_PEER_MESSAGE_BYTES).toBeLessThan(limits.MAX_PORT_REQUEST_BYTES);
  });
});

describe("The largest checkpoint", () => {
  it("has no more bytes for a job than its queue counts", () => {
    const table = new QueueTable();
    table.apply({ control: "createQueue", queue, next: 0, unreserved: true }, 0);
    const jobs = table.get(1)?.jobs as OpenJobs;
    const imageBytes = () => jsonBytes(queuesImage(table, CLUSTER_VERSION).fields);
    const emptyBytes = imageBytes();
    jobs.set({ ...job, error });
    jobs.set({ ...job, error, holder: undefined, offset: 0 });
    expect(imageBytes() - emptyBytes).toBeLessThan(RUNNING_JOB_BYTES + jobs.errorBytes);
  });

  it("counts the errors of jobs through all their changes", () => {
    const jobs = new OpenJobs();
    for (const offset of [0, 1, 2, 3]) jobs.set({ ...job, error, offset });
    for (const offset of [0, 1]) jobs.set({ ...job, error, holder: undefined, offset });
    jobs.replaceErrors(() => "€");
    expect(jobs.copy().errorBytes).toBe(3 * Buffer.byteLength('"€"'));
    for (const offset of [0, 1, 2, 3]) jobs.delete(offset);
    expect(jobs.errorBytes).toBe(0);
  });

  it("has room for a whole window of running jobs, and for a few of any other queue", () => {
    const queueWith = (size: number, errorBytes = 0) =>
      ({ jobs: { errorBytes, held: { size } } }) as Queue;
    const idle = queueWith(0);
    expect(stateRoom([idle], idle).starts).toBeGreaterThan(limits.MAX_QUEUE_WINDOW);
    const full = queueWith(limits.MAX_QUEUE_WINDOW, limits.MAX_LOG_ERROR_BYTES);
    expect(stateRoom([full, idle], full)).toEqual({ keepsNewErrors: false, starts: 0 });
    expect(stateRoom([full, idle], idle).starts).toBe(MIN_RUNNING_JOBS);
  });

  it("can be read if queues, groups and logs have all reached their limits", () => {
    const jobs = NODE_LIMITS.openJobs + limits.MAX_QUEUES * limits.SMALL_QUEUE_WINDOW;
    const positions = constantOf("MAX_KAFKA_POSITIONS") + 3 * MAX_NAMES;
    const texts = constantOf("MAX_KAFKA_METADATA_BYTES") + constantOf("MAX_GENERATIONS_BYTES");
    const positionBytes = jsonBytes({ ...opened, name: "n".repeat(2 * MAX_NAME_BYTES) });
    const requestBytes = jsonBytes({
      ...opened,
      name: "",
      latest: many(REMEMBERED_APPENDS, many(5, BIG)),
      progress: { steps: [{ partitions: limits.MAX_LOGS, sequence: 0 }], storedBelow: 0 },
      usedMs: BIG,
    });
    const bytes =
      limits.MAX_REQUEST_NAMES * requestBytes +
      limits.MAX_RUNNING_JOB_BYTES +
      jobs * JOB_ROW_BYTES +
      positions * positionBytes +
      // Each character of the Kafka groups' texts may be a quote, which JSON escapes.
      2 * texts +
      limits.MAX_LOGS * jsonBytes(log);
    expect(bytes).toBeLessThan(limits.MAX_CHECKPOINT_BYTES);
  });
});

describe("The largest snapshot with segments of the default size", () => {
  const files = limits.MAX_SNAPSHOT_BYTES / DEFAULT_LOG_SETTINGS.segmentBytes;
  const part = (at: number) => ({
    name: compactedName(Offset(at), LogIndex(BIG)),
    bytes: DEFAULT_LOG_SETTINGS.segmentBytes,
    sha256: hash + hash,
  });

  it("has a table that its receiver reads", () => {
    const parts = Array.from({ length: files }, (_, at) => part(at));
    expect(decodeContents(encodeContents(parts))?.parts.length).toBe(files);
  });

  it("has a manifest that a peer can fetch for a repair", () => {
    const counts = Object.fromEntries(FOOTER_COUNTS.map((field) => [field, BIG]));
    const file = { ...counts, ...part(0), settled: false, keyId: hash.slice(16) } as CompactedFile;
    const bytes = encodeManifest({ ...NOT_COMPACTED, files: [file] }).length;
    expect(files * bytes).toBeLessThan(limits.MAX_CHECKPOINT_BYTES);
  });
});

describe("The largest answer", () => {
  const source = { id: LOG, name: log.name, highWatermark: BIG, logStartOffset: BIG };
  const id = { offset: BIG, attempt: attempts, dead: true };
  const listed = {
    ...id,
    state: "running",
    lastError: error,
    key: Buffer.alloc(constantOf("SHOWN_BYTES", "features/")),
    sinceTimestamp: BIG,
    dueTimestamp: BIG,
    workerId: BIG,
    waitsFor: BIG,
  };
  const worker = { id: BIG, name, places: limits.MAX_OPEN_JOBS, running: limits.MAX_OPEN_JOBS };
  const position = {
    kind: "kafkaGroup",
    name,
    producerId: BIG,
    next: BIG,
    usedTimestamp: BIG,
    source,
  };

  it.each([
    ["jobs", "Queues", limits.MAX_OPEN_JOBS, { queues: [{ jobs: [listed] }] }],
    ["workers", "Queues", limits.MAX_PORT_CALLS, { queues: [{ name, source, workers: [worker] }] }],
    [
      "positions",
      "Names",
      constantOf("MAX_KAFKA_POSITIONS") + 2 * MAX_NAMES,
      { names: [position] },
    ],
  ] as const)("with %s fits into a message that the client accepts", (_, call, count, one) => {
    const bytes = logService()[call].responseSerialize(one as never).length;
    expect(bytes).toBeGreaterThan(MAX_NAME_BYTES);
    expect(count * bytes).toBeLessThan(limits.MAX_DIAGNOSTICS_BYTES);
  });
});
