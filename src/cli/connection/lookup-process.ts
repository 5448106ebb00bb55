import { type ChildProcess, spawn } from "node:child_process";
import { getDefaultResultOrder, type LookupAddress } from "node:dns";
import { isThisMachine } from "../../common/address.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { type NameService, OWN_THREADS } from "../../wire/name-lookup.ts";

const MAX_LOOKUPS = 8;

/** The child kills itself when its parent is gone, because an exit would wait for its lookups. */
const PROGRAM = `
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"));
process.on("message", (host) =>
  require("node:dns").lookup(host, { all: true }, (error, found) =>
    process.send({ host, found, code: error?.code }, () => {})));`;

interface Answer {
  readonly host: string;
  readonly found?: LookupAddress[];
  readonly code?: string;
}

/**
 * Looks names up in a child process, which starts at the first name. A process cannot end while one
 * of its own lookups hangs, not even by `process.exit`, but it can kill a child.
 */
export class LookupProcess implements NameService, Disposable {
  readonly slots = new Semaphore(MAX_LOOKUPS);
  /** Each function gets the child's answer, or undefined if the child is gone. */
  readonly #waiting = new Map<string, (answer?: Answer) => void>();
  #child: ChildProcess | undefined;
  #isGone = false;
  #isClosed = false;

  async lookUp(host: string): Promise<LookupAddress[]> {
    // A call that the command has left behind must not begin a lookup in this process.
    if (this.#isClosed) throw new Error("the command has ended");
    const answer = this.#isGone || isThisMachine(host) ? undefined : await this.#ask(host);
    if (answer === undefined) return OWN_THREADS.lookUp(host);
    if (answer.found !== undefined) return answer.found;
    throw Object.assign(new Error(`cannot look up ${host}`), { code: answer.code });
  }

  [Symbol.dispose](): void {
    for (const [host, settle] of this.#waiting) settle({ host, code: "ECANCELLED" });
    this.#child?.kill("SIGKILL");
    this.#isClosed = true;
  }

  async #ask(host: string): Promise<Answer | undefined> {
    try {
      return await new Promise((resolve) => {
        this.#waiting.set(host, resolve);
        (this.#child ??= this.#start()).send(host);
      });
    } catch {
      // The system may forbid a child process.
      return undefined;
    } finally {
      this.#waiting.delete(host);
    }
  }

  #start(): ChildProcess {
    const gone = (): void => {
      this.#isGone = true;
      for (const settle of this.#waiting.values()) settle();
    };

    const env = {
      ...process.env,
      // The user's options could start a debugger or load an agent in the child.
      NODE_OPTIONS: "",
      // Reading a company's bundle of certificates takes longer than the rest of the start.
      NODE_EXTRA_CA_CERTS: "",
      UV_THREADPOOL_SIZE: `${2 * MAX_LOOKUPS}`,
    };
    const args = [`--dns-result-order=${getDefaultResultOrder()}`, "--eval", PROGRAM];
    return spawn(process.execPath, args, { env, stdio: ["ignore", "ignore", "ignore", "ipc"] })
      .on("message", (answer: Answer) => this.#waiting.get(answer.host)?.(answer))
      .on("error", gone)
      .on("exit", gone);
  }
}
