// Runs one command line after the other for `reused-process.ts`. The commands write to the real
// stdout and stderr, where a mark follows each of them.
import { PassThrough } from "node:stream";
import { runProcess } from "../../dist/bin/all.js";

const [node, , program] = process.argv;
const emitters = [process, process.stdout, process.stderr];

/** A timer that does not keep a process alive would have ended with the command's process. */
const timers = new Set();
for (const name of ["setTimeout", "setInterval"]) {
  globalThis[name] = new Proxy(globalThis[name], {
    apply(start, self, args) {
      const timer = Reflect.apply(start, self, args);
      timers.add(timer);
      return timer;
    },
  });
}

/** Returns a function that gives `emitter` the listeners that it has now. */
function saveListeners(emitter) {
  const saved = new Map(emitter.eventNames().map((name) => [name, emitter.listeners(name)]));
  return () => {
    for (const name of emitter.eventNames())
      for (const listener of emitter.listeners(name))
        if (!saved.get(name)?.includes(listener)) emitter.off(name, listener);
  };
}

async function run({ words, cwd, env, input, mark }) {
  process.chdir(cwd);
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, env);
  process.argv = [node, program, ...words];
  process.exitCode = undefined;
  const stdin = new PassThrough().end(input);
  Object.defineProperty(process, "stdin", { value: stdin, configurable: true });
  const restorers = emitters.map(saveListeners);

  // As with a real process, the command is over only when nothing keeps the event loop alive.
  process.channel.unref();
  await runProcess();
  await new Promise((resolve) => process.once("beforeExit", resolve));
  process.channel.ref();

  for (const timer of timers) clearTimeout(timer);
  timers.clear();
  for (const restore of restorers) restore();
  process.stdout.write(mark);
  process.stderr.write(mark);
  process.send({ code: process.exitCode ?? 0 });
}

process.on("message", (request) => void run(request));
process.on("disconnect", () => process.exit());
