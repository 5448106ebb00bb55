// Makes a Node process on Linux see what it would see on macOS, as far as Balsa can tell:
//   node --require ./test/support/like-macos.cjs …
// With LIKE_MACOS=1 the tests load it, and so does every Node process that they start.
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const net = require("node:net");

const ONLY_ON_LINUX = /^\/(proc|sys|dev\/full|dev\/shm)(\/|$)/;
const MAX_SOCKET_PATH_BYTES = 103;
const TAKING_PATHS = "access exists lstat open opendir readdir readFile readlink stat symlink";

/** npm and the build tools run on the system that is there. */
const isTool = /\b(npm-cli\.js|npm|npx|tsc|esbuild|vitest(\.mjs)?|build-\w+\.mjs)$/.test(
  process.argv[1] ?? "",
);

function hideFiles() {
  const hide = (path) => (ONLY_ON_LINUX.test(String(path)) ? `/nonexistent${path}` : path);
  for (const calls of [fs, fs.promises]) {
    for (const name of TAKING_PATHS.split(" ").flatMap((name) => [name, `${name}Sync`])) {
      const real = calls[name];
      if (real !== undefined) {
        calls[name] = Object.assign((path, ...rest) => real(hide(path), ...rest), real);
      }
    }
  }
  syncBuiltinESMExports();
}

/** The error of macOS for a place to listen on: it has no abstract sockets and one loopback address. */
function refusalOf(place, host = place?.host) {
  if (/^127\.(?!0\.0\.1$)/.test(String(host))) return "EADDRNOTAVAIL";
  const path = place?.path ?? place;
  if (typeof path !== "string") return undefined;
  const isRefused = path.startsWith("\0") || Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES;
  return isRefused ? "EINVAL" : undefined;
}

function limitSockets() {
  const listen = Reflect.get(net.Server.prototype, "listen");
  net.Server.prototype.listen = function (...words) {
    const code = refusalOf(words[0], typeof words[1] === "string" ? words[1] : undefined);
    if (code === undefined) return listen.apply(this, words);
    const error = Object.assign(new Error(`listen ${code}`), { code });
    process.nextTick(() => this.emit("error", error));
    return this;
  };
}

/** Installed packages choose their native programs by the name of the system: they get the truth. */
function renameSystem() {
  const real = process.platform;
  const packages = fs.realpathSync(`${__dirname}/../../node_modules`);
  const get = () => {
    const asker = {};
    Error.captureStackTrace(asker, get);
    const caller = asker.stack.split("\n").find((line) => /^ +at (?!.*\bnode:)/.test(line));
    return caller?.includes(packages) ? real : "darwin";
  };
  Object.defineProperty(process, "platform", { get });
}

if (!isTool) {
  hideFiles();
  limitSockets();
  renameSystem();
}
