import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";
import { shellWord } from "../../common/shell-word.ts";
import { packagePath } from "../../server/package-files.ts";

/** The folder with the command `balsa`. */
export const BIN = packagePath("bin");

/**
 * The command that lets a terminal find `balsa`, for bash and zsh. Returns `undefined` when the
 * terminal that started this process finds it already.
 */
export function pathCommand(
  environment: Readonly<Record<string, string | undefined>> = process.env,
): string | undefined {
  const folders = (environment["PATH"] ?? "").split(delimiter).filter((folder) => folder !== "");
  // npm and npx add these for the processes that they start. The terminal does not have them.
  const byNpm = environment["npm_execpath"] !== undefined;
  const found = folders.some(
    (folder) => !(byNpm && /[\\/]node_modules[\\/]\.bin$/.test(folder)) && hasBalsa(folder),
  );
  return found ? undefined : `export PATH=${shellWord(BIN)}:$PATH`;
}

function hasBalsa(folder: string): boolean {
  try {
    accessSync(join(folder, "balsa"), constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
