import { existsSync, mkdirSync, statSync } from "node:fs";
import nodeModule from "node:module";
import { homedir } from "node:os";
import { dirname, isAbsolute, join } from "node:path";

/** Node 20 lacks these functions. */
const compileCache = nodeModule as {
  enableCompileCache?: (folder: string) => unknown;
  flushCompileCache?: () => void;
};

const WRITABLE_BY_OTHERS = 0o022;

/** Lets Node keep the compiled code of the modules that this process loads from now on. */
export function useCompileCache(name: string): void {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE, XDG_CACHE_HOME } = process.env;
  if (!compileCache.enableCompileCache || NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE) return;
  const folder = privateCacheFolder(XDG_CACHE_HOME);
  if (folder !== undefined) compileCache.enableCompileCache(join(folder, name));
}

/** Writes the cache now. Node writes it at the exit, which a killed process never reaches. */
export function saveCompileCache(): void {
  compileCache.flushCompileCache?.();
}

/**
 * Creates Balsa's folder among the user's caches. Returns undefined if that fails, or if another
 * user could put code there.
 */
export function privateCacheFolder(cacheHome = ""): string | undefined {
  try {
    const caches = isAbsolute(cacheHome) ? cacheHome : join(homedir(), ".cache");
    const folder = join(caches, "balsa");
    // Under `sudo`, the home directory may be another user's, and nothing must be created in it.
    if (!isAbsolute(caches) || !isPrivate(existsSync(caches) ? caches : dirname(caches)))
      return undefined;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    return isPrivate(folder) ? folder : undefined;
  } catch {
    // Without the cache, a start only takes longer.
    return undefined;
  }
}

function isPrivate(folder: string): boolean {
  const { uid, mode } = statSync(folder);
  return uid === process.geteuid?.() && (mode & WRITABLE_BY_OTHERS) === 0;
}
