import { spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { build, type Plugin } from "esbuild";
import { ENGINE_FLAGS } from "../local-cluster/engine-flags.ts";
import { repositoryPath } from "../local-cluster/repository-path.ts";
import type { GraderMessage, Order } from "./grader.ts";
import type { Lab } from "./lab.ts";

/** Not the source: in a loop, esbuild's code for `using` throws an earlier round's error. */
const COMPILED = repositoryPath("dist/scripts/lab");

const HEAP_MB = 1024;
/** Once the grade is known, a run that is worth watching is looked for during this time. */
const SEARCH_MS = 15_000;
/** A run takes about a second. */
const SILENT_MS = 45_000;
const HUNG = `a run took more than ${SILENT_MS / 1000} s: does a loop never end for some input?`;

export type FromGrader = GraderMessage | { readonly type: "died"; readonly reason: string };

/**
 * Runs a student's code in a process of its own, which ends with the iteration. After a wrong
 * result, and among the spare seeds, the messages may stop at any point.
 */
export async function* startGrader(
  lab: Lab,
  order: Omit<Order, "lab">,
): AsyncGenerator<FromGrader> {
  const program = await bundle(lab, { ...order, lab: lab.name });
  const flags = [...ENGINE_FLAGS, `--max-old-space-size=${HEAP_MB}`, "--input-type=module"];
  const child = spawn(process.execPath, flags, { cwd: repositoryPath(".") });
  const closed = once(child, "close");
  const errors = text(child.stderr);
  const end = (): void => void child.kill("SIGKILL");
  process.once("exit", end);
  // If it cannot take its program, it has ended, and that is reported below.
  child.stdin.on("error", () => undefined).end(program);
  let search: NodeJS.Timeout | undefined;
  const silence = setTimeout(end, SILENT_MS);
  try {
    for await (const line of createInterface({ input: child.stdout })) {
      silence.refresh();
      const message = parsed(line);
      const isLast = message?.type === "ran" && message.seed === order.seeds.at(-1);
      if (isLast || message?.type === "wrong") search ??= setTimeout(end, SEARCH_MS);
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
function parsed(line: string): GraderMessage | undefined {
  try {
    return JSON.parse(line) as GraderMessage;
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

async function bundle(lab: Lab, order: Order): Promise<string> {
  const contents = `import { grade } from "./grader.js"; await grade(${JSON.stringify(order)});`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: COMPILED },
    bundle: true,
    write: false,
    platform: "node",
    format: "esm",
    packages: "external",
    plugins: [throughSwitchboard(lab)],
    logLevel: "silent",
  });
  return outputFiles[0]?.text ?? "";
}

/** Replaces the lab's file for the production code. The labs keep it: they import `#dist/…`. */
function throughSwitchboard({ file, tasks }: Lab): Plugin {
  const replaced = repositoryPath(`dist/${file.replace(/\.ts$/, ".js")}`);
  const contents = [
    'import { switchboard } from "./switchboard.js";',
    ...Object.keys(tasks).map(
      (name) => `export const ${name} = (...args) => switchboard.call("${name}", args);`,
    ),
  ].join("\n");
  return {
    name: "lab",
    setup(bundler) {
      bundler.onResolve({ filter: /^\./ }, ({ resolveDir, path }) =>
        resolve(resolveDir, path) === replaced ? { path: file, namespace: "lab" } : undefined,
      );
      bundler.onLoad({ filter: /./, namespace: "lab" }, () => ({ contents, resolveDir: COMPILED }));
    },
  };
}
