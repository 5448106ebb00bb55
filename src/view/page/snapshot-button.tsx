import { failureOf } from "./answers.ts";
import { showLog } from "./log-choice.tsx";
import { withCode } from "./panel.tsx";
import { ServedSource } from "./sources.ts";
import type { SnapshotNote, Viewer } from "./viewer.ts";

interface Props {
  readonly viewer: Viewer;
}

/** The button that takes a snapshot of the log that the page shows. */
export function SnapshotButton({ viewer }: Props) {
  if (viewer.head?.isLive !== true || viewer.lesson !== undefined) return null;
  return (
    <button
      type="button"
      title="Seals the active segment, takes a snapshot, and frees what the log's settings allow"
      disabled={viewer.snapshotNote?.isBusy === true}
      onClick={() => void takeSnapshot(viewer)}
    >
      Snapshot
    </button>
  );
}

/** Says what the snapshot has freed. If that is nothing, it offers a log for trying it out. */
export function SnapshotMessage({ viewer }: Props) {
  const note = viewer.snapshotNote;
  if (note === undefined) return null;

  return (
    <section class="snapshot-note" aria-label="Snapshot">
      <p role="status">
        {withCode(note.text)}
        {note.offersDemoLog && (
          <b>To see segments go, try a small compacted log. Your own logs stay as they are.</b>
        )}
      </p>
      {note.offersDemoLog && (
        <button type="button" class="primary" onClick={() => void openDemoLog(viewer)}>
          Create a demo log
        </button>
      )}
      {note.isBusy !== true && (
        <button type="button" onClick={() => show(viewer, undefined)}>
          Close
        </button>
      )}
    </section>
  );
}

async function takeSnapshot(viewer: Viewer): Promise<void> {
  const result = await run(viewer, "Taking a snapshot …", (source) => source.takeSnapshot());
  if (result !== undefined) show(viewer, { text: result.text, offersDemoLog: result.freesNothing });
}

async function openDemoLog(viewer: Viewer): Promise<void> {
  const result = await run(viewer, "Filling a demo log …", (source) => source.prepareDemoLog());
  if (result === undefined) return;
  showLog(viewer, result.log, undefined);
  const text =
    `The log ${result.log} has many values for each of a few keys. Click Snapshot: ` +
    "its segments go, and only the newest value of each key stays.\n" +
    `Afterwards, \`balsa log delete ${result.log}\` deletes the log with its records.`;
  show(viewer, { text });
}

/** Returns undefined if the request has failed, or the user has gone elsewhere meanwhile. */
async function run<T>(
  viewer: Viewer,
  text: string,
  request: (source: ServedSource) => Promise<T>,
): Promise<T | undefined> {
  const { source } = viewer;
  if (!(source instanceof ServedSource) || viewer.snapshotNote?.isBusy === true) return undefined;

  viewer.failure = undefined;
  viewer.play(true);
  show(viewer, { text, isBusy: true });

  try {
    const result = await request(source);
    return viewer.source === source ? result : undefined;
  } catch (thrown) {
    if (viewer.source === source) show(viewer, undefined);
    viewer.fail(failureOf(thrown));
    return undefined;
  }
}

function show(viewer: Viewer, note: SnapshotNote | undefined): void {
  viewer.snapshotNote = note;
  viewer.isDirty = true;
}
