import type { Lane } from "./layout.ts";
import { termCssColour } from "./pen.ts";

/** More terms would not fit into one line. */
const SHOWN_TERMS = 3;

interface Props {
  readonly lanes: readonly Lane[];
  readonly showsFiles: boolean;
}

/** The legend for the drawing of the nodes' logs. It leaves out symbols that are not in use. */
export function Legend({ lanes, showsFiles }: Props) {
  const hasBatches = lanes.some(({ view }) => (view.batches?.length ?? 0) > 0);
  const hasSegments = lanes.some(({ view }) => (view.segments?.length ?? 0) > 0);
  const terms = new Set(
    lanes.flatMap(({ view }) => [view.term ?? 0, ...(view.terms ?? []).map(([, term]) => term)]),
  );
  const newest = [...terms]
    .filter((term) => term > 0)
    .sort((a, b) => a - b)
    .slice(-SHOWN_TERMS);
  return (
    <ul id="legend" aria-label="Legend">
      {newest.map((term) => (
        <li key={term}>
          <span class="swatch" style={{ background: termCssColour(term) }} /> term {term}
        </li>
      ))}
      <li>
        <b>#</b> index of an entry
      </li>
      {(hasBatches || hasSegments) && (
        <li>
          <b>@</b> offset of a record
        </li>
      )}
      {hasBatches && (
        <li>
          <i /> entry without records
        </li>
      )}
      {hasSegments && showsFiles && <li>A file is named after its first offset.</li>}
    </ul>
  );
}
