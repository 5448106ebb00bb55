// A scheduler: every node knows the jobs, and only the leader runs them. Start three processes:
//   node 13-scheduler.js cluster/n1.yaml
// Then type "report 5" to run the job "report" in five seconds, or "report" to see its status.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { codecs } from "balsa";
import { createNode, type LogRecord } from "balsa/node";

interface Job {
  readonly dueMs: number;
  status: "waiting" | "started" | "done";
}

class Schedule {
  jobs = new Map<string, Job>();

  /** The commands are "add SECONDS", "start TERM" and "finish". Returns false if it refuses one. */
  apply({ key, value, term, timestamp }: LogRecord): boolean {
    const [command, argument] = String(Buffer.from(value ?? [])).split(" ");
    const job = this.jobs.get(String(key));

    if (job === undefined) {
      const dueMs = timestamp + Number(argument) * 1000;
      if (command !== "add" || !Number.isFinite(dueMs)) return false;
      this.jobs.set(String(key), { dueMs, status: "waiting" });
      return true;
    }
    if (job.status === "done") return false;

    // A replaced leader can still append, but its record then has the term of the new leader.
    if (command === "start" && Number(argument) === term) job.status = "started";
    else if (command === "finish") job.status = "done";
    else return false;
    return true;
  }
  snapshot(): Uint8Array {
    return codecs.json().encode([...this.jobs]);
  }
  restore(snapshot: Uint8Array): void {
    this.jobs = new Map(codecs.json<[string, Job][]>().decode(snapshot));
  }
}

const schedule = new Schedule();
await using node = await createNode({ config: process.argv[2], stateMachine: schedule });

/** If a leader fails before "finish", the next one runs the job again. That must do no harm. */
async function run(key: string, term: number): Promise<void> {
  if (!(await node.append({ key, value: `start ${term}` }))) return;
  console.log(`${node.nodeId} runs ${key}`); // Your work goes here.
  await node.append({ key, value: "finish" });
}

async function runJobsWhileLeader(): Promise<never> {
  for (;;) {
    const { term, signal } = await node.leadership();
    while (!signal.aborted) {
      for (const [key, { status, dueMs }] of schedule.jobs) {
        if (status !== "done" && dueMs <= Date.now() && !signal.aborted) {
          await run(key, term).catch((error: unknown) => console.error(key, error));
        }
      }
      await sleep(100);
    }
  }
}

async function answerLines(): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const [key = "", seconds] = line.split(" ");
    if (seconds === undefined) {
      await node.readable();
      console.log(schedule.jobs.get(key)?.status ?? "unknown");
    } else {
      console.log((await node.append({ key, value: `add ${seconds}` })) ? "added" : "refused");
    }
  }
}

// When the input ends, the node closes. Then `leadership()` rejects, which ends the other loop.
await Promise.race([answerLines(), runJobsWhileLeader()]);
