import fs from "node:fs";
import { dirname } from "node:path";

const POLL_MS = 100;

/**
 * Has `fill` make the contents of `directory`, unless it exists. It appears atomically. If another
 * process is making it, this one waits for the result.
 */
export function makeOnce(directory: string, fill: (draft: string) => void): void {
  const claim = `${directory}.claim`;
  fs.mkdirSync(dirname(directory), { recursive: true });
  while (!fs.existsSync(directory)) {
    if (tryToClaim(claim)) {
      try {
        if (!fs.existsSync(directory)) make(directory, fill);
      } finally {
        fs.rmSync(claim, { force: true });
      }
    } else if (isAbandoned(claim)) fs.rmSync(claim, { force: true });
    else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
  }
}

/** A claim is a link to its owner's process id, so that it appears together with the id. */
function tryToClaim(claim: string): boolean {
  try {
    fs.symlinkSync(String(process.pid), claim);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}

function isAbandoned(claim: string): boolean {
  try {
    process.kill(Number(fs.readlinkSync(claim)), 0);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ESRCH";
  }
}

/** Two processes that both remove an abandoned claim may both get here. The first one wins. */
function make(directory: string, fill: (draft: string) => void): void {
  const draft = fs.mkdtempSync(`${directory}-`);
  try {
    fill(draft);
    fs.renameSync(draft, directory);
  } catch (error) {
    if (!fs.existsSync(directory)) throw error;
  } finally {
    fs.rmSync(draft, { recursive: true, force: true });
  }
}
