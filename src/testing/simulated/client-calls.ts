import type { GroupOptions } from "../../client/groups/group-api.ts";
import type { CallWatcher, ClientCall } from "../observed-client.ts";
import { never, type ProgramProcess } from "./program-process.ts";
import { ignoreRejectionsOfCrashed, type TestTime } from "./time.ts";
import { WRITES } from "./writing-calls.ts";

const AWAITS_WRITES = new Set<PropertyKey>(["flush", "drain", "close", Symbol.asyncDispose]);
const CLOSE_OF_CLIENT = /^client(\.close\(\))?$/;

/** Watches the calls of one simulated client. */
export class ClientCalls implements CallWatcher {
  readonly #time: TestTime;
  /** The process that has connected the client. Undefined if the test has. */
  readonly #owner: ProgramProcess | undefined;
  #commitsAutomatically = false;

  constructor(time: TestTime) {
    this.#time = time;
    this.#owner = time.program;
  }

  get hasEnded(): boolean {
    return this.#time.hasEnded;
  }

  wait<T>(what: string, call: Promise<T>, args?: readonly unknown[]): Promise<T> {
    if (this.#time.isTestCalling) this.#time.atCall?.({ when: `during ${what}` });
    return this.#time.wait(what, call, args);
  }

  /** Keeps a call from being made if its program has crashed, or if the call must hang. */
  intercept({ args, method, object, what }: ClientCall): Promise<never> | undefined {
    const { program } = this.#time;
    if (program === undefined) return undefined;

    const isExplored = program.program.run !== undefined;
    if (isExplored ? !program.isAlive : program.hasCrashedAtCall) {
      ignoreRejectionsOfCrashed();
      return never();
    }
    if (!isExplored) return undefined;

    if (program !== this.#owner && what.startsWith("client")) this.#warn(program, what);
    if (what.endsWith(".group()")) {
      const { autoCommit } = { ...(args[1] as GroupOptions | undefined) };
      this.#commitsAutomatically ||= autoCommit !== false;
      if (typeof autoCommit === "object") program.commitsEvery(autoCommit?.everyMs);
    }

    const isWrite = what.startsWith("client") && WRITES.test(what);
    // A producer, view or group keeps its writes in order, and `close` waits for them.
    const stuck = program.hanging?.writer;
    if (stuck === object && (isWrite || AWAITS_WRITES.has(method))) return never();
    if (stuck !== undefined && CLOSE_OF_CLIENT.test(what)) return never();
    if (!isWrite) return undefined;

    const place = { when: `during ${what}`, site: program.site() };
    // An automatic commit cannot overtake a write of its own group, so that crash comes at once.
    if (this.#commitsAutomatically && what.includes(".group().")) {
      return program.survives(place) ? undefined : never();
    }

    if (!program.hangs(place, object)) return undefined;
    program.program.recorder.called(what, args);
    return never();
  }

  /**
   * Wraps a job handler, so that the worker can be crashed before and after each job.
   * All jobs run within one call of the client, so the crashes around calls would miss them.
   */
  wrapHandler(what: string, handler: unknown): unknown {
    const { program } = this.#time;
    if (program === undefined || typeof handler !== "function") return handler;

    const { recorder, run } = program.program;
    const handle = (job: unknown): unknown => {
      recorder.received(what, job);
      return handler(job);
    };

    const site = program.site();
    const handleOrCrash = async (job: unknown): Promise<unknown> => {
      if (!program.survives({ when: `before ${what}`, site })) return never();
      try {
        const result = await handle(job);
        return program.survives({ when: `after ${what}`, site }) ? result : never();
      } catch (thrown) {
        if (program.isAlive) throw thrown;
        return never();
      }
    };

    return (job: unknown) =>
      run === undefined && this.#time.atCall === undefined ? handle(job) : handleOrCrash(job);
  }

  #warn(caller: ProgramProcess, what: string): void {
    const owner = this.#owner?.program;
    let whose = "the test's client";
    if (owner === caller.program) whose = "the client from before its crash";
    else if (owner !== undefined) whose = `the client of the program ${owner.name}`;
    caller.warn(
      `uses ${whose} for ${what}`,
      "That client does not crash and restart with the program. Use the client that the " +
        `program is given: cluster.start(${JSON.stringify(caller.program.name)}, (client) => …)`,
    );
  }
}
