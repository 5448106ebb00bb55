import { useState } from "preact/hooks";
import { termText } from "../numbers.ts";
import type { Lane } from "./layout.ts";
import { TERM_COLOURS, termCssColour } from "./pen.ts";

/** The styles in `legend.css` that imitate a shape, its meaning, and the letters in it. */
type Shape = readonly [styles: string, meaning: string, letters?: string];

/** The shapes on the canvases that the first line of the legend has no room for. */
const MORE_SHAPES: Readonly<Record<string, readonly Shape[]>> = {
  Logs: [
    ["wide full", "many entries, faint if not committed"],
    ["bad", "corrupt entry", "×"],
    ["wide grey pale", "full segment, named after its first offset"],
    ["wide grey active", "active segment, and how full it is"],
    ["wide grey pale dashed", "segment only in remote storage"],
    ["wide bad dashed", "deleted segment", "×"],
    ["wide grey full", "snapshot; with an outline if compacted"],
    ["wide line bad dotted", "deleted entries"],
    ["wide covered full", "segment that the newest snapshot covers"],
    ["wide ink bracket", "one sync"],
    ["ink bare", "position in the log", "▲"],
  ],
  Nodes: [
    ["round full", "leader"],
    ["round", "follower; smaller if it has no vote"],
    ["round dashed", "asks for votes"],
    ["round grey pale", "down, or not a member"],
    ["round grey ring", "time until it asks for votes"],
    ["ink", "selected node or entry"],
    ["wide line bad dashed", "cut link", "×"],
  ],
  Messages: [
    ["dashed lifted", "entries; filled if committed"],
    ["wide ink full lifted", "snapshot"],
    ["wide ink dashed", "where the snapshot will arrive"],
    ["round dot full", "heartbeat"],
    ["round dot", "answer; red if it refuses"],
    ["", "request for a vote; dashed if a trial", "?"],
    ["good", "vote granted", "✓"],
    ["bad", "vote refused", "×"],
    ["bad bare", "lost", "×"],
    ["bare", "used and free slot of a window", "■□"],
  ],
  Timeline: [
    ["wide full", "leads; faint while paused"],
    ["wide line", "runs"],
    ["wide line bad dotted", "down; grey while it starts"],
    ["bare", "message; red if lost", "╱"],
    ["round dot ink full", "event; red if a fault"],
    ["ink bare", "step of a program", "|"],
    ["bad bare", "crash of a program", "×"],
  ],
};

interface Props {
  readonly lanes: readonly Lane[];
  /** False for a student's Raft, which does not report when an entry is synced. */
  readonly showsSyncs: boolean;
}

/** The legend has one line for the entries, and shows all other shapes on request. */
export function Legend({ lanes, showsSyncs }: Props) {
  const [isOpen, setOpen] = useState(false);
  const hasBatches = lanes.some(({ view }) => (view.batches?.length ?? 0) > 0);
  const hasSegments = lanes.some(({ view }) => (view.segments?.length ?? 0) > 0);

  const terms = new Set(
    lanes.flatMap(({ view }) => [view.term ?? 0, ...(view.terms ?? []).map(([, term]) => term)]),
  );
  const newest = [...terms]
    .filter((term) => term > 0)
    .sort((a, b) => a - b)
    .slice(-TERM_COLOURS);

  return (
    <section
      id="legend"
      aria-label="Legend"
      style={{ "--sample": termCssColour(newest.at(-1) ?? 1) }}
    >
      <ul>
        <li hidden={newest.length === 0}>
          term
          {newest.map((term) => (
            <b key={term} class="swatch" style={{ background: termCssColour(term) }}>
              {termText(term)}
            </b>
          ))}
        </li>
        {showsSyncs && itemOf(["dashed", "received"])}
        {itemOf(["pale", showsSyncs ? "synced" : "in the log"])}
        {itemOf(["full", "committed"])}
        {hasBatches && itemOf(["wide low full", "no records"])}
        <li>
          <b>#</b> entry index
        </li>
        {(hasBatches || hasSegments) && (
          <li>
            <b>@</b> record offset
          </li>
        )}
        <li>
          <button
            type="button"
            class="link"
            aria-expanded={isOpen}
            onClick={() => setOpen(!isOpen)}
          >
            All symbols
          </button>
        </li>
      </ul>
      {isOpen &&
        Object.entries(MORE_SHAPES).map(([title, shapes]) => (
          <ul key={title}>
            <li>
              <b>{title}</b>
            </li>
            {shapes.map(itemOf)}
          </ul>
        ))}
    </section>
  );
}

function itemOf([styles, meaning, letters]: Shape) {
  return (
    <li key={meaning}>
      <i data-shape={styles} aria-hidden="true">
        {letters}
      </i>
      {meaning}
    </li>
  );
}
