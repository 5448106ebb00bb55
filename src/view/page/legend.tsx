import type { Lane } from "./layout.ts";

/** The legend for the drawing of the nodes' logs. It leaves out symbols that are not in use. */
export function Legend({ lanes }: { readonly lanes: readonly Lane[] }) {
  const hasBatches = lanes.some(({ view }) => (view.batches?.length ?? 0) > 0);
  const hasSegments = lanes.some(({ view }) => (view.segments?.length ?? 0) > 0);
  return (
    <ul id="legend" aria-label="Legend">
      <li class="index">
        <b>#</b> index of an entry
      </li>
      {(hasBatches || hasSegments) && (
        <li class="offset">
          <b>@</b> offset of a record
        </li>
      )}
      {hasBatches && (
        <li>
          <i /> entry without records
        </li>
      )}
      {hasSegments && <li>A file is named after its first offset.</li>}
    </ul>
  );
}
