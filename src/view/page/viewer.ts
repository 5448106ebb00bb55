import type { SceneHead, StructurePicture } from "../../common/scene.ts";
import type { SandboxVerb, Scenario } from "../../sim/scenario.ts";
import { SceneHistory } from "../history.ts";
import type { LessonRun } from "../lessons/course.ts";
import type { Lesson } from "../lessons/lesson.ts";
import { Moment } from "../moment.ts";
import type { BrokenRule } from "../sandbox/messages.ts";
import { type StoryItem, storyOf } from "../story.ts";
import { addressOf, parseAddress, type Shown } from "./address.ts";
import type { Selection } from "./selection.ts";
import {
  FileSource,
  type Listener,
  ServedSource,
  SimulatedSource,
  type Source,
} from "./sources.ts";

export const SPEEDS = ["auto", "1/50", "1/20", "1/10", "1/4", "1"] as const;
type Speed = (typeof SPEEDS)[number];

const SPEED_FACTORS: Readonly<Record<Exclude<Speed, "auto">, number>> = {
  "1/50": 0.02,
  "1/20": 0.05,
  "1/10": 0.1,
  "1/4": 0.25,
  1: 1,
};

/** A new sandbox begins here: shortly before the first election. */
const SANDBOX_START_MS = 1650;
/** Running nodes are shown this late, so that what they tell in turn is shown together. */
const LIVE_DELAY_MS = 120;
/** A tab that was in the background does not jump. */
const LONGEST_FRAME_MS = 100;
const SMALL_STEP_MS = 5;
const TOKEN_KEY = "balsa-token";

/** All that the page shows, and what the user can do with it. */
export class Viewer {
  readonly history = new SceneHistory();
  shown: Shown = parseAddress("");
  source: Source | undefined;
  head: SceneHead | undefined;
  nowMs = 0;
  isPlaying = false;
  /** The latest moment that was shown. Nobody knows yet what a sandbox does after it. */
  #seenMs = 0;
  speed: Speed = "auto";
  selected: Selection | undefined;
  /** Bytes of what is selected, once they are there. */
  structures: readonly StructurePicture[] | undefined;
  /** One line about what failed. */
  failure: string | undefined;
  /** Of a replay: the rule that is broken, or that all were kept. */
  banner: { readonly text: string; readonly isBroken: boolean } | undefined;
  /** Something has changed since the page was drawn. */
  isDirty = true;
  /** All lessons, once they are loaded: the page appears without them. */
  course: readonly Lesson[] | undefined;
  lesson: LessonRun | undefined;
  /** The learner's answer to the question of the lesson. */
  answer: number | undefined;
  #startLesson: ((lesson: Lesson) => LessonRun) | undefined;
  #story: readonly StoryItem[] = [];
  #storyVersion = -1;
  #pace = 0.1;
  /** Scene time minus the time of this browser, of running nodes. */
  #liveOffsetMs: number | undefined;

  /** Everything that has happened, also after what is shown. */
  get story(): readonly StoryItem[] {
    if (this.#storyVersion !== this.history.version) {
      this.#story = storyOf(this.history);
      this.#storyVersion = this.history.version;
    }
    return this.#story;
  }

  get isSandbox(): boolean {
    return this.shown.source === "sandbox";
  }

  /** The timeline ends here: it must not tell how an election will end. */
  get knownUntilMs(): number {
    return this.isSandbox ? this.#seenMs : Infinity;
  }

  /** Whether the simulation has not reached what is shown. */
  get isWaiting(): boolean {
    return this.head?.isLive === false && this.nowMs > this.history.endMs;
  }

  /** Whether the program that serves the page can show running nodes or a recording. */
  get hasServer(): boolean {
    return sessionStorage.getItem(TOKEN_KEY) !== null;
  }

  /** Shows what the address says. The token moves out of it, so that no copied link has it. */
  open(): void {
    const fields = new URLSearchParams(location.hash.slice(1));
    const token = fields.get("token");
    if (token !== null) {
      sessionStorage.setItem(TOKEN_KEY, token);
      const shown = parseAddress(location.hash);
      history.replaceState(null, "", addressOf(shown, shown.atMs));
    }
    this.source?.close();
    this.history.clear();
    this.shown = parseAddress(location.hash);
    this.head = undefined;
    this.failure = undefined;
    this.#liveOffsetMs = undefined;
    this.select(undefined);
    this.#beginLesson();
    const { shown } = this;
    this.nowMs = shown.atMs ?? (shown.source === "sandbox" ? SANDBOX_START_MS : 0);
    const { rule, entry } = shown;
    this.banner = rule === undefined ? undefined : { text: rule, isBroken: true };
    this.selected = entry && selectionOf(entry.node, entry.index);
    this.#seenMs = this.nowMs;
    this.isPlaying = shown.atMs === undefined && !prefersStill();
    if (shown.source === "sandbox" || shown.source === "run") {
      this.source = new SimulatedSource(shown, this.nowMs, this.history, this.#listener());
      this.head = this.source.head;
    } else {
      const kept = sessionStorage.getItem(TOKEN_KEY) ?? "";
      this.source = new ServedSource(kept, this.history, this.#listener());
    }
  }

  /** Goes to another address, which the browser's Back undoes. */
  go(address: string): void {
    history.pushState(null, "", address);
    this.open();
  }

  async loadCourse(): Promise<void> {
    const { COURSE, LessonRun } = await import("../lessons/course.ts");
    this.#startLesson = (lesson) => {
      const startMs = this.isSandbox ? lesson.startMs : undefined;
      return new LessonRun(lesson, this.history, startMs);
    };
    this.course = COURSE;
    this.isDirty = true;
    const id = this.shown.source === "sandbox" ? this.shown.lesson : undefined;
    // `#lesson=kill` says nothing of the nodes: the lesson does.
    if (id !== undefined && !location.hash.includes("seed=")) this.teach(id);
    else this.#beginLesson();
  }

  /** Begins a lesson: in the sandbox with nodes of its own, otherwise with those that run. */
  teach(id: string): void {
    const lesson = this.course?.find((each) => each.id === id);
    if (this.head?.isLive === true) {
      this.answer = undefined;
      this.lesson = lesson && this.#startLesson?.(lesson);
      this.isDirty = true;
    } else if (lesson === undefined) this.go("#seed=1");
    else {
      const { scenario, startMs: atMs } = lesson;
      this.go(addressOf({ source: "sandbox", scenario, atMs, lesson: id }, atMs));
    }
  }

  giveAnswer(choice: number): void {
    this.answer = choice;
    this.play(true);
  }

  /** Does what the current step of the lesson asks for. */
  solveStep(): void {
    for (const { verb, node } of this.lesson?.solutionAt(this.nowMs) ?? []) this.act(verb, node);
  }

  #beginLesson(): void {
    const id = this.shown.source === "sandbox" ? this.shown.lesson : undefined;
    const lesson = this.course?.find((each) => each.id === id);
    if (this.lesson?.lesson.id !== id) {
      this.answer = undefined;
      this.speed = lesson?.speed ?? "auto";
    }
    this.lesson = lesson && this.#startLesson?.(lesson);
  }

  openFile(text: string): void {
    this.source?.close();
    this.history.clear();
    this.select(undefined);
    try {
      this.source = new FileSource(text, this.history, this.#listener());
    } catch (thrown) {
      this.failure = `This file is no recording: ${(thrown as Error).message}`;
    }
    this.isDirty = true;
  }

  /** An action in the past leaves what came after it. */
  act(verb: SandboxVerb, node?: string, to?: string): void {
    if (this.head?.verbs.includes(verb) !== true) return;
    this.failure = undefined;
    this.source?.act({ atMs: Math.floor(this.nowMs) + 1, verb, node, to });
    this.play(true);
  }

  select(selected: Selection | undefined): void {
    this.selected = selected;
    this.structures = undefined;
    this.isDirty = true;
    const file = this.#fileOf(selected);
    if (selected === undefined || file === undefined) return;
    const { node } = file;
    const subject =
      selected.kind === "entry" ? { ...file, index: selected.index } : { node, file: file.file };
    void this.source?.inspect(subject).then(
      (structures) => {
        if (this.selected !== selected) return;
        this.structures = structures;
        this.isDirty = true;
      },
      () => undefined,
    );
  }

  #fileOf(selected: Selection | undefined): { node: string; file: string } | undefined {
    if (selected?.kind === "segment") return { node: selected.node, file: selected.file };
    if (selected?.kind !== "entry") return undefined;
    const { node, index } = selected;
    const { segments = [] } = this.history.at(node, this.nowMs) ?? {};
    const segment = segments.findLast(({ firstIndex }) => firstIndex <= index);
    return segment && { node, file: segment.file };
  }

  play(on = !this.isPlaying): void {
    this.isPlaying = on;
    this.isDirty = true;
  }

  seek(timeMs: number): void {
    const { startMs, endMs } = this.history;
    const lastMs = this.isSandbox ? Infinity : endMs;
    this.nowMs = Math.max(startMs, Math.min(timeMs, lastMs));
    this.play(false);
  }

  /** To the next or the previous thing that happened. */
  step(way: 1 | -1): void {
    const times = this.story.map(({ timeMs }) => timeMs + 0.01);
    const next =
      way > 0
        ? times.find((timeMs) => timeMs > this.nowMs + 0.02)
        : times.findLast((timeMs) => timeMs < this.nowMs - 0.02);
    if (next !== undefined) this.seek(next);
    // What comes next has not been simulated yet.
    else if (way > 0) this.play(true);
  }

  nudge(way: 1 | -1): void {
    this.seek(this.nowMs + way * SMALL_STEP_MS);
  }

  /** Moves time by one frame. */
  advance(frameMs: number): void {
    if (this.isPlaying) {
      if (this.head?.isLive === true) this.#followLive();
      else this.#advanceBy(Math.min(LONGEST_FRAME_MS, frameMs));
      this.isDirty = true;
      const isThere = this.history.nodes.length > 0 && !this.isWaiting;
      if (isThere && this.answer !== undefined) this.lesson?.look(this.nowMs);
    }
    this.#seenMs = Math.max(this.#seenMs, this.nowMs);
    this.source?.reach(this.nowMs);
  }

  address(): string {
    return addressOf(this.shown, this.nowMs);
  }

  #advanceBy(frameMs: number): void {
    const wanted = this.speed === "auto" ? this.#autoPace() : SPEED_FACTORS[this.speed];
    this.#pace += (wanted - this.#pace) * 0.15;
    const next = this.nowMs + frameMs * this.#pace;
    this.nowMs = Math.max(this.nowMs, Math.min(next, this.history.endMs));
  }

  /** Slow while votes or entries travel, and faster while nothing but heartbeats does. */
  #autoPace(): number {
    const near = this.history.messagesBetween(this.nowMs - 2, this.nowMs + 30);
    if (near.some(({ type }) => type.startsWith("RequestVote"))) return 0.015;
    return near.some(({ entries }) => entries !== undefined) ? 0.06 : 0.3;
  }

  #followLive(): void {
    const { endMs } = this.history;
    const clockMs = performance.now();
    const offset = endMs - clockMs;
    // Records come late, never early: the largest difference is the right one.
    this.#liveOffsetMs = Math.max(this.#liveOffsetMs ?? -Infinity, offset);
    this.nowMs = Math.max(0, clockMs + this.#liveOffsetMs - LIVE_DELAY_MS);
  }

  #listener(): Listener {
    return {
      changed: () => {
        this.isDirty = true;
      },
      opened: (head) => {
        this.head = head;
        this.failure = undefined;
        if (this.shown.atMs === undefined && head.startMs !== undefined) this.seek(head.startMs);
        else if (head.isLive) this.play(true);
        this.isDirty = true;
      },
      failed: (message) => {
        this.failure = message;
        this.isDirty = true;
      },
      judged: (violation) => this.#judged(violation),
      forked: (scenario) => this.#forked(scenario),
    };
  }

  /** What the address says goes before what the checkers found. */
  #judged(violation: BrokenRule | undefined): void {
    const text = violation?.text ?? "In this run every checked promise was kept.";
    this.banner ??= { text, isBroken: violation !== undefined };
    if (this.shown.atMs !== undefined || violation?.timeMs === undefined) return;
    this.seek(violation.timeMs);
    const { index, node = new Moment(this.history, this.nowMs).leader } = violation;
    if (node === undefined || this.selected !== undefined) return;
    this.select(selectionOf(node, index));
  }

  #forked(scenario: Scenario): void {
    if (this.shown.source !== "sandbox") return;
    this.shown = { ...this.shown, scenario };
    this.#seenMs = this.nowMs;
    history.pushState(null, "", this.address());
  }
}

function selectionOf(node: string, index: number | undefined): Selection {
  return index === undefined ? { kind: "node", node } : { kind: "entry", node, index };
}

export function prefersStill(): boolean {
  return matchMedia("(prefers-reduced-motion: reduce)").matches;
}
