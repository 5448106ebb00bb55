import type { SceneRecord, StructurePicture, Subject } from "../common/scene.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import { inspectEntry, inspectSegment } from "../storage/hexdump/structures.ts";
import { ALL_LOST } from "./disk/index.ts";
import type { SimHost } from "./host.ts";
import { type AppendScene, keepReading, orderOf, PlainAppender } from "./sandbox-clients.ts";
import { ObservedProducer } from "./sandbox-producer.ts";
import type { SandboxAction, SandboxVerb, Scenario } from "./scenario.ts";
import { SceneObserver } from "./scene-observer.ts";
import { Simulation } from "./simulation.ts";

/** So small that segments fill and go within seconds, and so slow that messages can be watched. */
const SEGMENT_BYTES = 1800;
const RETAINED_SEGMENTS = 5;
const DELAY_MS_MIN = 8;
const DELAY_MS_MAX = 22;
/** Appends of one `append`: enough to see them travel together. */
const APPENDS_AT_ONCE = 12;
const SLOW_SYNC_MS = 120;
/** The producer appends much more often. */
const RETRYING_SEGMENT_BYTES = 9000;

/** What the log keeps. */
function keptBy(variant: Scenario["variant"]): Partial<LogSettings> {
  if (variant === "compact") return { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 };
  // A producer finds a lost append in the log only while it is there.
  if (variant === "retry") return { cleanupPolicy: "delete" };
  return { cleanupPolicy: "delete", retentionBytes: RETAINED_SEGMENTS * SEGMENT_BYTES };
}

/** Production nodes for a person to try things on: a client appends, and another one reads. */
export class Sandbox {
  readonly simulation: Simulation;
  /** Receives the scene. */
  emit: (record: SceneRecord) => void;
  readonly #observer: SceneObserver;
  readonly #appender: PlainAppender;

  constructor({ seed, nodes, actions, variant }: Scenario, emit: (record: SceneRecord) => void) {
    this.emit = emit;
    this.simulation = new Simulation(seed, {
      nodes,
      segmentBytes: variant === "retry" ? RETRYING_SEGMENT_BYTES : SEGMENT_BYTES,
      maxInflightMessages: 4,
      maxAppendEntriesBytes: 2048,
      maxUncommittedBytes: 1 << 16,
      scrubBytesPerSecond: 4096,
      settings: {
        ...keptBy(variant),
        snapshotMaxRecordBytes: 2 * SEGMENT_BYTES,
        snapshotMaxIntervalMs: 4000,
      },
    });
    const { network, hosts } = this.simulation;
    const delays = { delayMsMin: DELAY_MS_MIN, delayMsMax: DELAY_MS_MAX };
    network.conditions = { ...network.conditions, ...delays };
    this.#observer = new SceneObserver(this.simulation, (record) => this.emit(record));
    for (const host of hosts) this.simulation.start(host);
    let orders = 0;
    const scene: AppendScene = {
      simulation: this.simulation,
      nextOrder: () => orderOf(++orders, variant === "compact"),
      emit: (record) => this.emit(record),
    };
    this.#appender = new PlainAppender(scene);
    if (variant === "retry") void new ObservedProducer(scene).keepAppending();
    else if (variant === undefined) void this.#appender.keepAppending();
    const last = hosts.at(-1)?.nodeId;
    if (last !== undefined)
      void keepReading(this.simulation, last, (nextOffset) =>
        this.#observer.changeReaders(last, [{ name: "reader", nextOffset }]),
      );
    for (const action of actions) this.act(action);
  }

  get nowMs(): number {
    return this.simulation.time.nowMs;
  }

  async runTo(timeMs: number): Promise<void> {
    if (timeMs > this.nowMs) await this.simulation.runFor(timeMs - this.nowMs);
  }

  /** Plans an action. */
  act(action: SandboxAction): void {
    // Clients work at whole milliseconds: so it does not matter whether they planned before this.
    this.simulation.time.plan(action.atMs + 0.5 - this.nowMs, () => {
      this.#do(action);
      this.#observer.look();
    });
  }

  /** Reads a copy of the disk, so that it takes no simulated time. */
  async inspect(subject: Subject): Promise<readonly StructurePicture[]> {
    const disk = this.#hostNamed(subject.node)?.disk;
    const path = disk?.files().find((file) => file.endsWith(`/${subject.file}`));
    if (disk === undefined || path === undefined) return [];
    const files = disk.fork().mount();
    return "index" in subject
      ? inspectEntry(files, path, subject.index)
      : inspectSegment(files, path);
  }

  #do({ verb, node, to }: SandboxAction): void {
    if (verb === "append") {
      const attempts = this.simulation.hosts.length;
      for (let i = 0; i < APPENDS_AT_ONCE; i++) void this.#appender.append(attempts);
      return;
    }
    if (verb === "reconnect" && node === undefined) {
      this.simulation.network.links.restoreAll();
      return this.simulation.record("reconnected");
    }
    const host = node === "leader" ? this.#leader() : this.#hostNamed(node);
    if (host === undefined) return;
    const isUp = host.process.alive;
    if (verb === "start" && !isUp) this.simulation.start(host);
    else if (verb === "reconnect") this.#reconnect(host);
    else if (verb === "cut" || verb === "isolate") this.#cut(host, to);
    else if (verb === "flip-bit") this.#flipBit(host);
    else if (isUp) this.#doToProcess(verb, host);
  }

  #doToProcess(verb: SandboxVerb, host: SimHost): void {
    const { simulation } = this;
    const { process, disk } = host;
    if (verb === "kill") simulation.kill(host);
    if (verb === "power-loss") simulation.crash(host, ALL_LOST);
    if (verb === "pause" && !process.paused) {
      process.pause();
      simulation.record("paused", host);
    }
    if (verb === "resume" && process.paused) {
      process.resume();
      simulation.record("resumed", host);
    }
    if (verb === "slow-disk") {
      disk.fault({ operation: "sync", effect: "slow", delayMs: SLOW_SYNC_MS, times: Infinity });
      disk.fault({ operation: "write", effect: "slow", delayMs: SLOW_SYNC_MS, times: Infinity });
      simulation.record("disk slow", host, { delayMs: SLOW_SYNC_MS });
    }
    if (verb === "fast-disk") {
      disk.clearFaults();
      simulation.record("disk fast", host);
    }
  }

  #leader(): SimHost | undefined {
    return this.simulation.running.find((host) => host.leads);
  }

  #hostNamed(name: string | undefined): SimHost | undefined {
    return this.simulation.hosts.find(({ nodeId }) => nodeId === name);
  }

  /** Cuts the link to one node, or all links in both directions. */
  #cut({ nodeId }: SimHost, to: string | undefined): void {
    const { hosts, network } = this.simulation;
    const host = this.#hostNamed(nodeId);
    if (to !== undefined) {
      network.cut(nodeId, to);
      return this.simulation.record("link cut", host, { to });
    }
    for (const { nodeId: other } of hosts)
      if (other !== nodeId) {
        network.cut(nodeId, other);
        network.cut(other, nodeId);
      }
    this.simulation.record("isolated", host);
  }

  #reconnect(host: SimHost): void {
    const { hosts, network } = this.simulation;
    for (const { nodeId: other } of hosts) {
      network.links.of(host.nodeId, other).cuts = 0;
      network.links.of(other, host.nodeId).cuts = 0;
    }
    this.simulation.record("reconnected", host);
  }

  /** Corrupts the middle of the newest sealed segment, or of the log's only one. */
  #flipBit(host: SimHost): void {
    const logs = host.disk.files().filter((path) => path.endsWith(".log"));
    const path = logs.at(-2) ?? logs.at(-1);
    if (path === undefined) return;
    const byte = Math.floor(host.disk.readFile(path).length / 2);
    host.disk.flip(path, byte, 4);
    this.simulation.record("bit flipped", host, { file: path, byte });
  }
}
