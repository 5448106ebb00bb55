// This file knows the sockets of the locks that this thread holds or requests. It deletes them when
// the program ends without a release, because tools such as `fs.cp` refuse to copy a socket.
import { unlinkSync } from "node:fs";

/** The current path of each claim, by the random ending of its name. */
const claims = new Map<string, () => string>();

/** Notes a claim as this thread's own. Returns a function that forgets it. */
export function ownClaim(ending: string, currentPath: () => string): () => void {
  if (claims.size === 0) process.on("exit", deleteClaims);
  claims.set(ending, currentPath);

  return () => {
    claims.delete(ending);
    if (claims.size === 0) process.off("exit", deleteClaims);
  };
}

export function isOwnClaim(name: string): boolean {
  return claims.has(name.slice(name.lastIndexOf(".") + 1));
}

/** `LOCK` stays, and keeps out all who can see this process until it has really ended. */
function deleteClaims(): void {
  // After `process.exit()`, a write may still be under way. Only the claim keeps a process in
  // another container from starting before that write has ended.
  if (process.getActiveResourcesInfo().some((kind) => kind.startsWith("FSReq"))) return;

  for (const currentPath of claims.values()) {
    try {
      unlinkSync(currentPath());
    } catch {
      // The next owner deletes a claim that stays, as it does after a crash.
    }
  }
}
