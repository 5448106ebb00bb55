/** Names that other programs leave in any folder. No file with records has such a name. */
const IGNORED: readonly RegExp[] = [
  // These come from macOS.
  /^\.(DS_Store|localized|AppleDouble|fseventsd|Spotlight-V100|TemporaryItems|Trashes)$/,
  /^(\._.+|__MACOSX|Icon\r)$/,
  // These come from Windows.
  /^(Thumbs\.db|desktop\.ini|\$RECYCLE\.BIN|System Volume Information)$/i,
  // These come from Linux and from file servers.
  /^(\.directory|\.hidden|\.Trash-\d+|\.nfs[\da-f]+|@eaDir|nohup\.out|lost\+found)$/,
  // These are the swap files, locks and settings of editors.
  /^\.(.+\.(sw[a-p]|kate-swp|un~)|#.+|~lock\..+#|idea|vscode)$/,
  /^\.(git|gitkeep|keep|gitignore|gitattributes)$/,
];

/** An editor keeps a copy of the file NAME as `NAME~` or `#NAME#`. */
const EDITOR_COPY = /^(.+)~$|^#(.+)#$/;

/**
 * Returns the names in one folder without the files of file managers, editors and git. An editor's
 * copy is ignored only beside its original, because it may otherwise be the only copy of the data.
 */
export function withoutIgnored(names: readonly string[]): string[] {
  return names.filter((name) => {
    if (IGNORED.some((pattern) => pattern.test(name))) return false;
    const copy = EDITOR_COPY.exec(name);
    const original = copy?.[1] ?? copy?.[2];
    return original === undefined || !names.includes(original);
  });
}
