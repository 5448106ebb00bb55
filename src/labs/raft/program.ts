import type { Compiled } from "../student-code.ts";
import { type Advice, Misuse, StudentProgram } from "../student-program.ts";
import type { RaftNode, Start } from "./starter.ts";

const ADVICE: Advice = {
  timer: "the time is simulated, so use host.setTimer",
  clock: "a node has no clock, so use host.setTimer, and count the timeouts if you need to",
  waiting: "a node does all its work within a call, without async, await or promises",
  random: "a run must repeat from its seed, so use host.random",
  world: "a node reaches the world only through its host",
};

/** A student's Raft. */
export class Program extends StudentProgram {
  constructor(compiled: Compiled) {
    super(compiled, ADVICE);
  }

  createNode(start: Start, print: (values: unknown[]) => void): RaftNode {
    const node = this.start("createNode", start, print) as RaftNode | undefined;
    if (typeof node?.status !== "function") {
      throw new Misuse("createNode must return a node with the function `status`");
    }
    return node;
  }
}
