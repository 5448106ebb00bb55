import { posix } from "node:path";
import type { Fault } from "./fault.ts";
import type { SourceFile } from "./source-file.ts";

const LINK = /\[[^\]]*\]\(([^)\s]+)\)/g;
const FENCE = /^```/;
const CODE = /`([^`]+)`/g;
/** Matches a path below one of the repository's top folders. */
const REPOSITORY_PATH = /^(src|proto|test|scripts|docs|cluster|deploy|\.ci)\/[\w./-]*$/;

/** Returns the anchor of a heading: lower case, with hyphens for spaces and no punctuation. */
function anchorOf(heading: string): string {
  const words = heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "");
  return words.trim().replace(/\s/g, "-");
}

function proseLines(text: string): readonly string[] {
  let fenced = false;
  return text.split("\n").map((line) => {
    if (FENCE.test(line)) fenced = !fenced;
    return fenced ? "" : line;
  });
}

function anchorsOf(text: string): ReadonlySet<string> {
  const headings = proseLines(text).filter((line) => /^#+ /.test(line));
  return new Set(headings.map((line) => anchorOf(line.replace(/^#+ /, ""))));
}

/** Finds broken links in Markdown files. `exists` is called for targets that are not Markdown. */
export function brokenLinks(
  docs: readonly SourceFile[],
  exists: (path: string) => boolean,
): readonly Fault[] {
  const pages = new Map(docs.map((doc) => [doc.path, doc]));
  return docs.flatMap(({ path, text }) =>
    proseLines(text).flatMap((line, at) =>
      [...line.matchAll(LINK)].flatMap(([, link = ""]) => {
        if (/^[a-z]+:/.test(link)) return [];
        const [file = "", anchor] = link.split("#");
        const target = file === "" ? path : posix.join(posix.dirname(path), file);
        const page = pages.get(target);
        if (page === undefined && !exists(target)) {
          return [{ path, line: at + 1, sentence: `a link to ${target}, which is not there` }];
        }
        if (anchor === undefined || page === undefined || anchorsOf(page.text).has(anchor)) {
          return [];
        }
        return [{ path, line: at + 1, sentence: `${target} has no heading #${anchor}` }];
      }),
    ),
  );
}

function namedPaths(page: SourceFile): readonly { readonly name: string; line: number }[] {
  return proseLines(page.text).flatMap((text, at) =>
    [...text.matchAll(CODE)]
      .map(([, name = ""]) => ({ name, line: at + 1 }))
      .filter(({ name }) => REPOSITORY_PATH.test(name)),
  );
}

/** Finds repository paths that a page names in backticks but that do not exist. */
export function namedButAbsent(
  pages: readonly SourceFile[],
  exists: (path: string) => boolean,
): readonly Fault[] {
  return pages.flatMap((page) =>
    namedPaths(page)
      .filter(({ name }) => !exists(name))
      .map(({ name, line }) => ({ path: page.path, line, sentence: `${name} is not there` })),
  );
}

/** Finds the functions that a table "file, begin at, step" names but its files do not define. */
export function absentBeginnings(
  pages: readonly SourceFile[],
  sources: readonly SourceFile[],
): readonly Fault[] {
  const texts = new Map(sources.map(({ path, text }) => [path, text]));
  const codeIn = (cell: string) => [...cell.matchAll(CODE)].map(([, code = ""]) => code);

  return pages.flatMap(({ path, text }) => {
    let isInTable = false;
    return proseLines(text).flatMap((row, at) => {
      isInTable = row.startsWith("| file | begin at |") || (isInTable && row.startsWith("|"));
      if (!isInTable) return [];

      const [, [file = ""] = [], names = []] = row.split("|").map(codeIn);
      return names
        .filter((name) => !defines(texts.get(file) ?? "", name))
        .map((name) => ({ path, line: at + 1, sentence: `${file} does not define ${name}` }));
    });
  });
}

/** Whether `source` has a function, or a method of a class, with this name. */
function defines(source: string, name: string): boolean {
  const ofFunction = `(export )?(async )?function\\*? ${name}[(<]`;
  const ofMethod = `  (static |async |readonly |\\*)*${name}([(<]| = (async )?\\()`;
  return new RegExp(`^(${ofFunction}|${ofMethod})`, "m").test(source);
}

/** Finds pages that comments and messages name but that do not exist. */
export function absentPages(
  sources: readonly SourceFile[],
  exists: (path: string) => boolean,
): readonly Fault[] {
  return sources.flatMap(({ path, text }) =>
    text
      .split("\n")
      .flatMap((line, at) =>
        (line.match(/\bdocs\/[\w/-]+\.md/g) ?? [])
          .filter((page) => !exists(page))
          .map((page) => ({ path, line: at + 1, sentence: `${page} is not there` })),
      ),
  );
}

/** Finds the folders directly in `src` that the page does not name. */
export function unnamedFolders(page: SourceFile, sources: readonly SourceFile[]): readonly Fault[] {
  const named = new Set(namedPaths(page).map(({ name }) => name.replace(/\/$/, "")));
  const folders = new Set(sources.flatMap(({ path }) => path.match(/^src\/[^/]+(?=\/)/) ?? []));
  return [...folders]
    .filter((folder) => !named.has(folder))
    .map((folder) => ({ path: page.path, line: 1, sentence: `${folder} is not named` }));
}
