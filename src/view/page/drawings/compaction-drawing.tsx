import { useState } from "preact/hooks";
import { joinNames } from "../../../common/text/event-text.ts";
import { type Bar, scaleOf } from "../../drawings/bar.ts";
import {
  type CompactionDrawing,
  compactionsIn,
  drawCompaction,
  type DrawnRecord,
} from "../../drawings/compaction.ts";
import { offsetText } from "../../numbers.ts";
import { visible } from "../../value-formats.ts";
import { Pending, shortNames, type ToolProps } from "../panel.tsx";
import { FileBar, Legend } from "./file-bar.tsx";
import { Stepper, useSteps } from "./stepper.tsx";

/**
 * The panel that draws one of a node's compactions. It shows the latest until the user picks one.
 */
export function Compactions({ viewer, node }: ToolProps) {
  const [chosen, choose] = useState<number | undefined>(undefined);
  if (!viewer.isSimulated) {
    return <p>Only the sandbox draws a compaction. Records shows the offsets that it removed.</p>;
  }

  const events = viewer.history.eventsBetween(-1, viewer.nowMs);
  const all = compactionsIn(events.filter((one) => one.node === node));
  const at = Math.min(chosen ?? Infinity, all.length - 1);
  const compaction = all[at];
  if (compaction === undefined) {
    return (
      <p>
        {node} has not compacted its log yet. A log with <code>cleanup.policy=compact</code> does so
        when enough segments are sealed. The drawing then appears here.
      </p>
    );
  }

  const answer = viewer.layouts(node, [compaction.beforeMs, compaction.afterMs]);
  const [before, after] = answer.value ?? [];

  return (
    <>
      <nav aria-label="Compactions">
        <button type="button" data-steps disabled={at === 0} onClick={() => choose(at - 1)}>
          Earlier
        </button>
        <span>
          {at + 1} of {all.length}
        </span>
        <button
          type="button"
          data-steps
          disabled={at === all.length - 1}
          onClick={() => choose(at + 2 === all.length ? undefined : at + 1)}
        >
          Later
        </button>
      </nav>
      <figure class="drawing compaction">
        {before === undefined || after === undefined ? (
          <Pending answer={answer} />
        ) : (
          <Figure key={compaction.beforeMs} drawing={drawCompaction(compaction, before, after)} />
        )}
      </figure>
    </>
  );
}

function bytesOf(bars: readonly Bar[]): number {
  return bars.reduce((sum, { size }) => sum + size, 0);
}

function sentencesOf({ records, keys, before, after }: CompactionDrawing): readonly string[] {
  const kept = records.filter(({ isKept }) => isKept).length;
  return [
    `The old files have ${records.length} records with ${keys.length} keys. Each key has a row.`,
    "The node finds the newest record of each key: the last one in its row.",
    `The other ${records.length - kept} records have a newer one with their key, so they go.`,
    `The node writes the ${kept} records that stay into a new file, syncs it, and only then ` +
      `deletes the old ones. ${bytesOf(before)} bytes became ${bytesOf(after)}. No offset changes.`,
  ];
}

function Figure({ drawing }: { readonly drawing: CompactionDrawing }) {
  const sentences = sentencesOf(drawing);
  const steps = useSteps(sentences.length, "last");

  const { before, after, untouched } = drawing;
  const scale = scaleOf([...before, ...after]);
  const bars = (files: readonly Bar[]) =>
    files.map((bar) => <FileBar key={bar.name} bar={bar} scale={scale} />);

  return (
    <div class={`phase-${steps.at + 1}`}>
      <Stepper steps={steps}>{sentences[steps.at]}</Stepper>
      <KeyGrid drawing={drawing} />
      <div class="sides">
        <div>
          <h3>The files before</h3>
          {bars(before)}
        </div>
        <div class="result">
          <h3>The files after</h3>
          {bars(after)}
          {untouched.length > 0 && (
            <p class="quiet">
              Compaction does not look at {shortNames(joinNames(untouched))} yet, so a newer record
              in there does not count.
            </p>
          )}
        </div>
      </div>
      <Legend
        tones={{
          kept: "stays",
          dropped: "goes",
          empty: "an entry without records",
          footer: "the file's footer",
        }}
      />
    </div>
  );
}

function fateOf({ offset, isKept, newer }: DrawnRecord): string {
  const why = newer === undefined ? "" : `: offset ${offsetText(newer)} has the same key`;
  return `offset ${offsetText(offset)} ${isKept ? "stays" : `goes${why}`}`;
}

/**
 * A table that shows which records a compaction kept, with a column per record and a row per key.
 */
function KeyGrid({ drawing: { keys, records } }: { readonly drawing: CompactionDrawing }) {
  const files = [...new Set(records.map(({ file }) => file))];

  const cell = (record: DrawnRecord, isThere: boolean) => (
    <td key={record.offset}>
      {isThere && (
        <span class={`part ${record.isKept ? "kept" : "dropped"}`} title={fateOf(record)}>
          <span style={{ "--letters": offsetText(record.offset).length }}>
            {offsetText(record.offset)}
          </span>
        </span>
      )}
    </td>
  );

  return (
    <div class="key-grid">
      <table>
        <thead>
          <tr>
            <th>key</th>
            {files.map((file) => (
              <th key={file} colSpan={records.filter((one) => one.file === file).length}>
                <code>{shortNames(file)}</code>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {keys.map((key) => (
            <tr key={key ?? ""}>
              <th>{key === undefined ? "no key" : visible(key)}</th>
              {records.map((record) => cell(record, record.key === key))}
            </tr>
          ))}
        </tbody>
        <tfoot class="result">
          <tr>
            <th>what stays</th>
            {records.map((record) => cell(record, record.isKept))}
          </tr>
        </tfoot>
      </table>
    </div>
  );
}
