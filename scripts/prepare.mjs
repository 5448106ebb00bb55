// Builds dist/ for npm. After an install, also from a git URL, it builds only if there is no
// program yet: `npm start` and `npm test` bring it up to date, and npx runs this for every command.
// With --always, before `npm pack`, it builds in any case.
//
// Why package.json bundles one small dependency: for a global install from git, npm runs a second
// npm, which writes to the same folder. Only for a package with a bundle does the first one wait
// before it unpacks the dependencies there; otherwise the two can collide with ENOTEMPTY.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";

const root = resolve(import.meta.dirname, "..");
const has = (/** @type {string} */ path) => existsSync(join(root, path));

// npm 11 hands this setting of the user down, and then refuses it in `npm ci`.
delete process.env["npm_config_allow_scripts"];

/** @param {string[]} words */
function npm(...words) {
  // npm hands its own flags down. Stdout stays free for the name that `npm pack` prints.
  const here = ["--prefix", root, "--global=false", "--location=project", "--dry-run=false"];
  const { status, error } = spawnSync("npm", [...words, ...here], { stdio: ["ignore", 2, 2] });
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}

if (process.argv.includes("--always") || !has("dist/bin/balsa.js")) {
  // A fresh clone has no compiler, and npm installs none for a global install from git.
  if (!has("node_modules/typescript")) {
    npm("ci", "--include=dev", "--include=optional", "--ignore-scripts", "--no-audit", "--no-fund");
  }
  npm("run", "build");
}
