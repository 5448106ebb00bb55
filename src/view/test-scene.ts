import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { isSamePartition } from "../common/partition-name.ts";
import type { NodePicture, ProcessState, SceneHead, SceneRecord } from "../common/scene/scene.ts";
import type { PictureChanges } from "../common/scene/scene-changes.ts";
import { isOfTest, type RunEvent, type TestRecordingHead } from "../common/scene/test-recording.ts";
import { TraceScene } from "./trace-scene.ts";

/** Describes a recorded test run. `seed` is missing if only the nodes' output was saved. */
export type RecordedRun = Omit<TestRecordingHead, "balsaTest" | "seed"> & {
  readonly seed?: number;
};

/** These events name no log, because they concern the whole process. */
const OF_PROCESS: ReadonlySet<string> = new Set(["node.started", "node.stopped", "node.halted"]);

const UP = "process.up";

/**
 * These events get no line in the page's list of events. They only update a node's last, synced or
 * committed index.
 */
const SILENT: ReadonlySet<string> = new Set([
  "entry.appended",
  "entry.committed",
  "disk.synced",
  "append.stamped",
  "append.leaderSynced",
  "append.followerSynced",
]);

/**
 * The page's list of events merges a leader's commits within this time into one line, unless a
 * fault comes between them.
 */
const COMMITS_EVERY_MS = 1000;
/**
 * A node's event and the failpoint that it triggers count as simultaneous if their times differ by
 * at most this much. They can differ because a real node reads its clock separately for each.
 */
const SAME_MOMENT_MS = 5;

/**
 * Returns the log of the last failpoint, or else the log with the most appends. The default log is
 * returned as undefined.
 */
export function mainLogOf(events: readonly RunEvent[]): string | undefined {
  const fired = events.findLast(({ event }) => event === "test.failpoint");
  if (fired !== undefined) return fired.log;
  const appends = new Map<string | undefined, number>();
  for (const { event, log } of events) {
    if (event === "append.committed") appends.set(log, (appends.get(log) ?? 0) + 1);
  }
  return [...appends].sort(([, a], [, b]) => b - a)[0]?.[0];
}

/**
 * Converts a test's recorded events for one log into the data that the page replays. The replay
 * starts at the last failpoint, or else at the first fault, or else at the end.
 */
export function sceneOfTest(
  { seed, nodes, originMs, endMs }: RecordedRun,
  events: readonly RunEvent[],
  log: string,
): readonly (SceneHead | SceneRecord)[] {
  const own = events.flatMap((each): readonly RunEvent[] => {
    if (isOfTest(each) || isSamePartition(each.log ?? DEFAULT_LOG_NAME, log)) return [each];
    if (OF_PROCESS.has(each.event)) return [{ ...each, term: undefined }];
    // Keep the default log's `node.ready` as a sign that the process is up, because the node may
    // not have the displayed log yet.
    const isUp = each.event === "node.ready" && each.log === undefined;
    return isUp ? [{ ...each, event: UP, term: undefined }] : [];
  });

  const failpoints = own.filter(({ event }) => event === "test.failpoint");
  const scene = new TestScene(nodes, originMs === undefined, failpoints);
  for (const event of own) scene.add(event);

  const decisive = failpoints.at(-1) ?? own.find(({ event }) => event === "test.fault");
  const title = seed === undefined ? "Test" : `Test, seed ${seed}`;
  const startMs = decisive?.timeMs ?? endMs;
  // `head` omits `originMs` on purpose. The page then shows times since the test's start, as the
  // test's output does.
  const head = { balsaScene: 1, verbs: [], isLive: false, title, startMs } as const;

  // Round the end up, because a link to the test's last moment has a time that is rounded up.
  return [head, ...scene.records, { kind: "time", timeMs: Math.ceil(endMs) }];
}

const EMPTY_LOG = { terms: [], firstIndex: 1, lastIndex: 0, durableIndex: 0, commitIndex: 0 };

type Picture = Partial<NodePicture>;

/**
 * Builds the data that the page replays for a test. `TraceScene` handles the nodes' ordinary
 * events, and this class adds the test's faults and the entries of each node's log.
 */
class TestScene {
  readonly records: SceneRecord[] = [];
  readonly #scene = new TraceScene((record) => this.records.push(record));
  readonly #nodes: readonly string[];
  readonly #isSimulated: boolean;
  readonly #failpoints: readonly RunEvent[];
  #cut: readonly string[] = [];
  /** For each leader, the highest commit index that it is assumed to have sent to its followers. */
  readonly #toldCommits = new Map<string, number>();
  /**
   * The newest line in the page's list of events, if that line reports commits. Commits that follow
   * soon on the same node are merged into it.
   */
  #commits: { readonly event: RunEvent; readonly facts: { records: number } } | undefined;

  constructor(nodes: readonly string[], isSimulated: boolean, failpoints: readonly RunEvent[]) {
    this.#failpoints = failpoints;
    this.#nodes = nodes;
    this.#isSimulated = isSimulated;
    for (const node of nodes) this.#scene.pictures.change(node, 0, { process: "starting" });
  }

  add(happened: RunEvent): void {
    const { timeMs, event, node, term = 0, facts } = happened;
    if (isOfTest(happened)) return this.#addOfTest(happened);
    if (node === undefined) return;
    const { pictures } = this.#scene;
    if (event === UP) return pictures.change(node, timeMs, { process: "up" });
    if (event === "append.committed") this.#tellCommit(happened);
    else if (event === "job.dealt") {
      this.records.push({ kind: "event", timeMs, node, event, facts });
    } else if (!SILENT.has(event)) this.#scene.add({ timeMs, node, term, event, facts });
    pictures.change(node, timeMs, positionsAfter(happened, pictures.pictureOf(node)));
    if (!this.#isSimulated) this.#infer(happened, node);
    if (event === "append.stamped" || event === "append.followerSynced") {
      this.#addBatch(happened, node);
    }
  }

  /**
   * Records the offsets of an appended entry. If they continue those of the previous known entry,
   * any entries between the two must have no records, and that is recorded too.
   */
  #addBatch({ timeMs, facts }: RunEvent, node: string): void {
    const { pictures } = this.#scene;
    const [index, baseOffset] = [Number(facts["index"]), Number(facts["offset"])];
    const last = pictures.pictureOf(node).batches?.at(-1);
    const firstIndex = (last?.lastIndex ?? 0) + 1;
    const nextOffset = last === undefined ? 0 : last.baseOffset + last.recordCount;
    const between = { firstIndex, lastIndex: index - 1, baseOffset, recordCount: 0 };
    const batch = {
      firstIndex: index,
      lastIndex: index,
      baseOffset,
      recordCount: Number(facts["records"]),
    };
    const hasGap = firstIndex < index && nextOffset === baseOffset;
    pictures.change(node, timeMs, { batches: hasGap ? [between, batch] : [batch] });
  }

  #addOfTest({ timeMs, event, node, facts }: RunEvent): void {
    if (event === "test.links") {
      this.#cut = String(facts["cut"]).split(" ").filter(Boolean);
      return void this.records.push({ kind: "links", timeMs, cut: this.#cut });
    }
    this.#commits = undefined;
    this.records.push({ kind: "event", timeMs, node, event, facts });
    const process = facts["process"] as ProcessState | undefined;
    const { pictures } = this.#scene;
    if (node !== undefined && facts["isWiped"] === true) pictures.change(node, timeMs, EMPTY_LOG);
    if (node === undefined || process === undefined) return;
    // The end of a pause does not revive a node that was killed meanwhile.
    if (process === "up" && pictures.pictureOf(node).process !== "paused") return;
    const ended = { role: undefined, ready: undefined, leaderId: undefined };
    pictures.change(node, timeMs, { process, ...(process === "down" && ended) });
  }

  #tellCommit(event: RunEvent): void {
    const { timeMs, node } = event;
    const [offset, records] = [Number(event.facts["offset"]), Number(event.facts["records"])];
    const last = this.#commits;
    if (last && last.event.node === node && timeMs - last.event.timeMs < COMMITS_EVERY_MS) {
      last.facts.records = offset + records - Number(last.event.facts["offset"]);
      return;
    }
    const facts = { offset, records };
    this.#commits = { event, facts };
    this.records.push({ kind: "event", timeMs, node, event: event.event, facts });
  }

  /**
   * Estimates the nodes' log positions from one event. Real nodes, unlike simulated ones, report
   * only entries with records and a new leader's no-op entry. A follower that has such an entry is
   * assumed to have all of the leader's earlier entries too.
   */
  #infer({ timeMs, event, facts }: RunEvent, node: string): void {
    const isNoop = event === "leader.noopApplied";
    if (!isNoop && !event.startsWith("append.")) return;

    const { pictures } = this.#scene;
    const index = Number(facts["noopIndex"] ?? facts["index"]);
    const { leaderId = node, term = 0 } = pictures.pictureOf(node);
    const terms = withRun(pictures.pictureOf(leaderId).terms, index, Number(facts["term"] ?? term));

    const isCommit = isNoop || event === "append.committed";
    const isTold = isCommit && !this.#isStoppedAt(node, timeMs);
    if (isTold) this.#toldCommits.set(node, index);
    const followers = isTold ? this.#followersOf(node) : [];

    for (const each of [node, ...(isNoop ? followers : [])]) {
      const { lastIndex = 0, durableIndex = 0 } = pictures.pictureOf(each);
      pictures.change(each, timeMs, {
        terms,
        lastIndex: Math.max(index, lastIndex),
        durableIndex: event === "append.stamped" ? durableIndex : Math.max(index, durableIndex),
      });
    }

    if (isCommit) pictures.change(node, timeMs, { commitIndex: index });
    const told = this.#toldCommits.get(leaderId) ?? 0;
    for (const each of event === "append.followerSynced" ? [node] : followers) {
      const { lastIndex = 0, commitIndex: known = 0 } = pictures.pictureOf(each);
      const commitIndex = Math.min(Math.max(known, told), lastIndex);
      pictures.change(each, timeMs, { commitIndex });
    }
  }

  /** Whether a failpoint kills or pauses the leader at `timeMs`, so that it sends nothing more. */
  #isStoppedAt(leader: string, timeMs: number): boolean {
    return this.#failpoints.some(
      (fired) =>
        fired.node === leader &&
        fired.facts["process"] !== undefined &&
        Math.abs(fired.timeMs - timeMs) <= SAME_MOMENT_MS,
    );
  }

  /** Returns the followers of `leader` that are running and that its messages can reach. */
  #followersOf(leader: string): readonly string[] {
    return this.#nodes.filter((node) => {
      const { process, leaderId } = this.#scene.pictures.pictureOf(node);
      const isReached = process === "up" && !this.#cut.includes(`${leader}>${node}`);
      return node !== leader && leaderId === leader && isReached;
    });
  }
}

/**
 * Returns `terms`, a list of `[first index, term]` pairs, updated so that entry `index` has `term`.
 */
function withRun(terms: Picture["terms"] = [], index: number, term: number): NodePicture["terms"] {
  const isKnown = terms.findLast(([first]) => first <= index)?.[1] === term;
  return isKnown ? terms : [...terms.filter(([first]) => first < index), [index, term]];
}

/** Returns how an event changes its node's entry terms and its last, synced and committed index. */
function positionsAfter({ event, facts }: RunEvent, picture: Picture): PictureChanges {
  const { terms = [], durableIndex = 0 } = picture;
  const fact = (name: string): number => Number(facts[name]);
  switch (event) {
    case "entry.appended":
      return { terms: withRun(terms, fact("first"), fact("ofTerm")), lastIndex: fact("last") };
    case "disk.synced":
      return { durableIndex: fact("index") };
    case "entry.committed":
      return { commitIndex: fact("index") };
    case "node.ready":
      return { durableIndex: fact("lastIndex") };
    case "log.truncated": {
      const lastIndex = fact("from") - 1;
      const kept = terms.filter(([first]) => first <= lastIndex);
      return { terms: kept, lastIndex, durableIndex: Math.min(durableIndex, lastIndex) };
    }
    default:
      return {};
  }
}
