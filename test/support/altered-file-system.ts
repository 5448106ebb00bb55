import { withOverrides, type FileSystem } from "../../src/storage/disk/file-system.ts";

/** Wraps `beneath` so that syncs of the matching files do nothing and report success. */
export function withoutSync(path: RegExp, beneath: FileSystem): FileSystem {
  return withOverrides(beneath, {
    open: async (name, mode) => {
      const file = await beneath.open(name, mode);
      if (!path.test(name)) return file;
      file.sync = () => Promise.resolve();
      file.writeAndSync = (chunks, position) => file.write(chunks, position);
      return file;
    },
  });
}

/** Wraps `beneath` so that syncs of directories do nothing. */
export function withoutDirectorySync(beneath: FileSystem): FileSystem {
  return withOverrides(beneath, { syncDirectory: () => Promise.resolve() });
}
