import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { readLines } from "../cli/lines.ts";
import { ENGINE_FLAGS } from "./engine-flags.ts";
import { packagePath } from "../server/package-files.ts";
import { bundle } from "./bundle.ts";
import type { GraderMessage, GradingJob } from "./grader.ts";
import type { Lab } from "./lab.ts";

const HEAP_MB = 1024;
/** Once the grade is known, a run that is worth watching is looked for during this time. */
const SEARCH_MS = 15_000;
/** A run takes about a second. */
const SILENT_MS = 45_000;
const HUNG = `a run took more than ${SILENT_MS / 1000} s: does a loop never end for some input?`;

interface Died {
  readonly type: "died";
  readonly reason: string;
}

/**
 * Grades the functions of a lab that replaces one production file, by running them inside Balsa.
 */
export async function* startGrader(
  lab: Lab,
  job: Omit<GradingJob, "lab">,
): AsyncGenerator<GraderMessage | Died> {
  const json = JSON.stringify({ ...job, lab: lab.name });
  const program = await bundle(lab, `import { grade } from "./grader.js"; await grade(${json});`);
  yield* runGrader<GraderMessage>(program);
}

/**
 * Runs a student's code in a child process, and yields its messages. The process is ended when the
 * iteration ends. After the code has returned a wrong result, the messages may stop at any point.
 */
export async function* runGrader<Message extends { readonly type: string }>(
  program: string,
): AsyncGenerator<Message | Died> {
  const flags = [...ENGINE_FLAGS, `--max-old-space-size=${HEAP_MB}`, "--input-type=module"];
  const child = spawn(process.execPath, flags, { cwd: packagePath(".") });
  const closed = once(child, "close");
  const errors = text(child.stderr);
  const end = (): void => void child.kill("SIGKILL");
  process.once("exit", end);
  // If it cannot take its program, it has ended, and that is reported below.
  child.stdin.on("error", () => undefined).end(program);
  let search: NodeJS.Timeout | undefined;
  const silence = setTimeout(end, SILENT_MS);
  try {
    for await (const line of readLines(child.stdout)) {
      silence.refresh();
      const message = parsed(line) as Message | undefined;
      if (message?.type === "wrong") search ??= setTimeout(end, SEARCH_MS);
      if (message !== undefined) yield message;
    }
    await closed;
    if (child.exitCode !== 0 && search === undefined)
      yield {
        type: "died",
        reason: child.killed ? HUNG : reasonOf(await errors, child.signalCode),
      };
  } finally {
    clearTimeout(search);
    clearTimeout(silence);
    process.off("exit", end);
    end();
  }
}

/** Absent: the process ended in the middle of the line. */
function parsed(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}

function reasonOf(errors: string, signal: string | null): string {
  if (/out of memory|invalid (array|table|size)/i.test(errors))
    return "the code ran out of memory: does a loop add to an array without end?";
  const error = /^\w*Error\b.*/m.exec(errors)?.[0];
  return `the program that runs the code has ended: ${error ?? signal ?? errors.slice(-500)}`;
}
