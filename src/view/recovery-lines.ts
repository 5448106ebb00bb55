import type { EventRecord } from "../common/scene/scene.ts";

type Facts = EventRecord["facts"];

/** One thing that a starting node did with its files. */
export interface RecoveryLine {
  readonly text: string;
  readonly changes: boolean;
}

const JOURNAL = "journal";

/** Turns the `disk.used` events of one start into lines of text. */
export function recoveryLines(operations: readonly Facts[]): readonly RecoveryLine[] {
  const files = operations.map(({ file }) => String(file)).filter((file) => file !== JOURNAL);
  const active = files.sort().at(-1)?.replace(/\..*/, ".log");

  /** The end of each segment before the active one. A start reads that end first. */
  const fileEnds = new Map<string, number>();
  let hasWritten = false;
  const lines: RecoveryLine[] = [];
  for (const facts of operations) {
    const { operation, detail = "" } = facts;
    const file = String(facts["file"]);
    const tell = (text: string) => lines.push({ text, changes: operation !== "read" });
    const [, position, bytes] = /^(\d+)\+(\d+)$/.exec(String(detail)) ?? [];
    const end = Number(position) + Number(bytes);
    const range = `${operation} ${bytes} bytes of ${file}, from byte ${position}`;

    if (file === JOURNAL) {
      const text = "read the journal, for small writes that are not in a segment yet";
      if (lines.at(-1)?.text !== text) tell(text);
    } else if (operation === "truncate") tell(`cut ${file} ${detail} bytes`);
    else if (bytes === undefined) tell(`${operation} ${file} ${detail}`.trim());
    else if (!file.endsWith(".log") || file === active) tell(range);
    else if (operation === "read" && !fileEnds.has(file)) {
      fileEnds.set(file, end);
      tell(`${range} (its end, for the footer)`);
    } else if (operation === "write" && !hasWritten && end === fileEnds.get(file)) {
      tell(`${range} (the same footer again, to be sure that it is synced)`);
    } else tell(range);

    hasWritten ||= operation === "write";
  }
  return lines;
}
