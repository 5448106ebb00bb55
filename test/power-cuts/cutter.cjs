// Loaded into each thread of each node. It watches the node's steps, which are its disk calls and
// failpoints, and cuts the power of all disks during the step that aim.json describes. The node
// never learns the result of that step, so a cut cannot come late, however slow the machine is.
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const { isMainThread } = require("node:worker_threads");

const DISKS = process.env.EMULATED_DISKS;
/** The cut comes before, during or just after the work of the disk. */
const MAX_DELAY_MS = 3;

let aim;
const steps = [];

function readAim() {
  const path = `${DISKS}/aim.json`;
  if (aim === undefined && fs.existsSync(path)) aim = JSON.parse(fs.readFileSync(path, "utf8"));
  return aim;
}

function pass(step) {
  if (steps.length === 0 && !new RegExp(aim.firstStep).test(step)) return;
  steps.push(step);
  if (steps.length <= aim.furtherSteps) return;

  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Math.random() * MAX_DELAY_MS);
  // `scripts/disk/power off` does the same, but the step would be over before it has started.
  fs.appendFileSync(`${DISKS}/hits`, `${steps.join(", ")}\n`);
  for (const disk of [1, 2, 3]) fs.chmodSync(`${DISKS}/${disk}.img`, 0);
  process.kill(process.pid, "SIGKILL");
}

/** A log that does not exist yet will have folders whose names nobody knows. */
function isOfAimedLog(folder) {
  return aim.folder === undefined ? !aim.knownFolders.includes(folder) : folder === aim.folder;
}

/** Makes each call a step such as `write log/0.log 4096`, unless it concerns another log. */
function watch(module, name, verbOf = () => name, bytesOf = () => undefined) {
  const original = module[name];
  const watched = (file, ...rest) => {
    const result = original(file, ...rest);
    const verb = verbOf(...rest);
    if (!verb || readAim() === undefined) return result;

    // A node reaches its files through the descriptor of its data directory.
    const reached = typeof file === "number" ? `/proc/self/fd/${file}` : String(file);
    const path = reached.replace(/^\/proc\/self\/fd\/\d+/, (link) => fs.readlinkSync(link));
    const [isData, folder = "", place] = /\/\d\/data(?:\/logs\/([^/]+))?\/?(.*)/.exec(path) ?? [];
    const isAimedAt = place === "journal" ? aim.withJournal : isOfAimedLog(folder);
    const words = [!isMainThread && "cleaner:", verb, place || ".", bytesOf(...rest)];
    if (isData && isAimedAt) pass(words.filter(Boolean).join(" "));
    return result;
  };
  // `promisify` needs the properties of the original.
  module[name] = Object.defineProperties(watched, Object.getOwnPropertyDescriptors(original));
}

const write = () => "write";
watch(fs, "open", (flags) => flags & fs.constants.O_CREAT && "create");
watch(fs, "write", write, (bytes) => bytes.length);
watch(fs, "writev", write, (chunks) => chunks.reduce((sum, { length }) => sum + length, 0));
for (const name of ["fsync", "fdatasync", "ftruncate"]) watch(fs, name);
for (const name of ["rename", "unlink"]) watch(fs.promises, name);
syncBuiltinESMExports();

globalThis[Symbol.for("balsa.momentHook")] = ({ name, log }) => {
  if (steps.length === 0 && readAim()?.log === log) pass(name);
};
