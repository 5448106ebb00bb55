import type { ComponentType } from "preact";
import { readsText, timeText, WHY_ONE_INDEX_ENTRY } from "../../common/text/event-text.ts";
import { CONFIRMED, type EventRecord, type LookupRecord } from "../../common/scene/scene.ts";
import type { Variant } from "../../testing/sim/sandbox/scenario.ts";
import { type SizeKey, sizeRangeOf } from "../../testing/sim/sandbox/size-ranges.ts";
import { EPOCH_MS } from "../../testing/sim/virtual-time.ts";
import { ClusterView } from "../cluster-view.ts";
import { offsetIn, placeMistake, timeIn } from "../record-place.ts";
import { recoveryLines } from "../recovery-lines.ts";
import { DiskActions } from "./actions.tsx";
import { Compactions } from "./drawings/compaction-drawing.tsx";
import { LookupFigure } from "./drawings/lookup-drawing.tsx";
import { StartTable } from "./drawings/start-table.tsx";
import { TornTail } from "./drawings/torn-tail-drawing.tsx";
import {
  Facts,
  FieldForm,
  Panel,
  Pending,
  shortNames,
  type ToolProps,
  UnderWay,
} from "./panel.tsx";
import type { Tool, ToolSelection } from "./selection.ts";
import { SizeField } from "./size-field.tsx";
import { Groups, Records, Segments } from "./tables.tsx";
import { prefersStill, type Viewer } from "./viewer.ts";

interface ToolView {
  readonly title: string;
  readonly source: string;
  readonly Body: ComponentType<ToolProps>;
}

/** The panels that the menu above the nodes opens. */
export const TOOL_VIEWS: Readonly<Record<Tool, ToolView>> = {
  records: { title: "Records", source: "src/replica/reads/log-reader.ts", Body: Records },
  segments: {
    title: "Segments",
    source: "src/replica/truncation/retention.ts",
    Body: Segments,
  },
  groups: { title: "Groups", source: "src/statemachine/positions.ts", Body: Groups },
  find: { title: "Find", source: "src/storage/log/lookup.ts", Body: Find },
  recovery: { title: "Recovery", source: "src/storage/recovery/recover-log.ts", Body: Recovery },
  compaction: { title: "Compaction", source: "src/storage/compaction/merge.ts", Body: Compactions },
  settings: { title: "Settings", source: "src/statemachine/settings.ts", Body: Settings },
};

export function ToolPanel({
  viewer,
  tool,
}: {
  readonly viewer: Viewer;
  readonly tool: ToolSelection;
}) {
  const { title, source, Body } = TOOL_VIEWS[tool.kind];
  return (
    <Panel viewer={viewer} title={`${title} on ${tool.node}`} source={source}>
      <nav aria-label="Node">
        {new ClusterView(viewer.history, viewer.nowMs).known.map((node) => (
          <button
            type="button"
            key={node}
            aria-pressed={node === tool.node}
            onClick={() => viewer.select({ ...tool, node })}
          >
            {node}
          </button>
        ))}
      </nav>
      <Body viewer={viewer} node={tool.node} from={tool.from} />
    </Panel>
  );
}

function Find({ viewer, node }: ToolProps) {
  const { history, nowMs, head } = viewer;
  const lookup = history.lookups.findLast((one) => one.node === node && one.timeMs <= nowMs);
  if (!viewer.can("find")) {
    if (lookup !== undefined) return <Lookup viewer={viewer} node={node} lookup={lookup} />;
    return <p>Only running nodes and the sandbox can look for a record.</p>;
  }

  const asked = viewer.acted("find");
  const isUnderWay = asked?.node === node && (lookup?.timeMs ?? -1) < asked.atMs;
  const { logStartOffset = 0, highWatermark = 0 } = history.at(node, nowMs) ?? {};
  // The form suggests a time that has a record at or after it.
  const suggestedMs = lookup?.found?.timestamp ?? head?.originMs ?? EPOCH_MS;

  const findOffset = (text: string): void => {
    const offset = offsetIn(text);
    if (offset === undefined) viewer.fail(placeMistake(text, "offset"));
    else viewer.find(node, String(offset));
  };

  const findTime = (text: string): void => {
    const time = timeIn(text);
    if (time === undefined) viewer.fail(placeMistake(text, "time"));
    else viewer.find(node, `@${time}`);
  };

  return (
    <>
      <FieldForm label="Offset" button="Find offset" initial="" onSubmit={findOffset} />
      <FieldForm
        label="Time"
        button="Find time"
        initial={timeText(suggestedMs)}
        onSubmit={findTime}
      />
      {isUnderWay && <UnderWay viewer={viewer} />}
      {!isUnderWay && lookup !== undefined && (
        <Lookup viewer={viewer} node={node} lookup={lookup} />
      )}
      {lookup === undefined && highWatermark > logStartOffset && (
        <p>
          This node has the offsets {logStartOffset} to {highWatermark - 1}.
        </p>
      )}
    </>
  );
}

const STAGES: Readonly<Record<string, string>> = {
  segment: "Which segment?",
  index: "Which entry, and where?",
  frame: "Its bytes",
  record: "Which record?",
};

function Lookup({ viewer, node, lookup }: ToolProps & { readonly lookup: LookupRecord }) {
  const { found, steps, error } = lookup;
  if (found === undefined) return <p class="failure">{error}</p>;

  const { firstIndex = 1 } = viewer.history.at(node, viewer.nowMs) ?? {};
  const { offset, index } = found;
  return (
    <>
      <p>
        <b>
          Found offset {offset}, {readsText(steps)}.
        </b>
      </p>
      {viewer.isSimulated && <DrawnLookup viewer={viewer} node={node} lookup={lookup} />}
      <ol class="trail">
        {steps.map(({ stage, text, readBytes }, at) => (
          <li key={at}>
            {stage !== steps[at - 1]?.stage && <h3>{STAGES[stage] ?? stage}</h3>}
            {readBytes > 0 ? <mark>{shortNames(text)}</mark> : shortNames(text)}
          </li>
        ))}
      </ol>
      {index >= firstIndex && (
        <button type="button" onClick={() => viewer.select({ kind: "entry", node, index })}>
          Look at entry {index}
        </button>
      )}
      <p>{WHY_ONE_INDEX_ENTRY}</p>
    </>
  );
}

function DrawnLookup({ viewer, node, lookup }: ToolProps & { readonly lookup: LookupRecord }) {
  const answer = viewer.layouts(node, [lookup.timeMs]);
  const [files] = answer.value ?? [];
  if (files === undefined) {
    return (
      <figure class="drawing lookup">
        <Pending answer={answer} />
      </figure>
    );
  }
  // Draw nothing if the record is in remote storage, because the node then has no file to show.
  const isHere = files.some(({ frames }) => frames.some((f) => f.index === lookup.found?.index));
  return isHere ? <LookupFigure key={lookup.timeMs} lookup={lookup} files={files} /> : null;
}

/** Nobody would read more lines, and a long log has one for the footer of each segment. */
const SHOWN_OPERATIONS = 200;

function Recovery({ viewer, node }: ToolProps) {
  const events = viewer.history.eventsBetween(-1, viewer.nowMs).filter((one) => one.node === node);
  const isStart = ({ event }: EventRecord): boolean => event === "node.started";
  const since = events.slice(Math.max(0, events.findLastIndex(isStart)));

  const operations = since.filter(({ event }) => event === "disk.used");
  const lines = recoveryLines(operations.map(({ facts }) => facts));

  const opened = since.filter(({ event }) => event === "log.opened");
  const notes = opened.flatMap(({ facts }) =>
    facts["note"] === undefined ? [] : String(facts["note"]),
  );
  const lastIndex = opened.at(-1)?.facts["lastIndex"];

  return (
    <>
      <DiskActions viewer={viewer} node={node} />
      <TornTail viewer={viewer} node={node} />
      <h3>What it says about its latest start</h3>
      {opened.length === 0 && <p>The web UI has not seen it open its log.</p>}
      <ul class="trail">
        {notes.map((note) => (
          <li key={note}>
            <mark>{shortNames(note)}</mark>
          </li>
        ))}
        {lastIndex !== undefined && (
          <li>
            {notes.length === 0 && "Nothing needed repair. "}
            {lastIndex === 0 ? "Its log was empty." : `Its log ended with entry ${lastIndex}.`}
          </li>
        )}
      </ul>
      <StartTable facts={opened.at(-1)?.facts ?? {}} />
      {operations.length === 0 ? (
        !viewer.isSandbox && <p>The sandbox also shows each read and write of a start.</p>
      ) : (
        <h3>What it did with its log files</h3>
      )}
      <ol class="trail">
        {lines.slice(-SHOWN_OPERATIONS).map(({ text, changes }, at) => (
          <li key={at} class={changes ? "changes" : ""}>
            {shortNames(text)}
          </li>
        ))}
      </ol>
    </>
  );
}

/** By this time the sandboxes that start with a filled log have compressed or remote segments. */
const FILLED_MS = 4000;

const OTHER_LOGS: readonly (readonly [variant: Variant, text: string])[] = [
  ["batches", "batches in several segments"],
  ["compact", "keys, compacted"],
  ["compressed", "compressed segments"],
  ["remote", "remote storage"],
  ["encrypted", "encrypted records"],
];

function Settings({ viewer, node }: ToolProps) {
  const answer = viewer.table({ table: "settings", node });
  const settings = answer.value;

  const size = (key: SizeKey, label: string) => {
    const now = String(settings?.[key] ?? "unlimited");
    if (!viewer.can("set")) return <Facts rows={[[label, now]]} />;

    const set = (text: string): void => {
      // The records of a sandbox come back when the user goes back in time.
      const lowers = key === "retentionBytes" && Number(text) < (settings?.[key] ?? Infinity);
      const asks = lowers && !viewer.isSandbox;
      const question =
        `With retention.bytes=${text}, every node deletes the oldest records beyond that size, ` +
        "for good. Change the setting?";
      if (asks && !confirm(question)) return;
      viewer.act({ verb: "set", value: `${key}:${text}${asks ? CONFIRMED : ""}` });
    };
    const range = sizeRangeOf(key, settings ?? {});
    return (
      <SizeField key={`${key} ${now}`} label={label} initial={now} range={range} onSet={set} />
    );
  };

  const open = (variant: Variant): void => {
    viewer.go(`#seed=1&variant=${variant}&at=${FILLED_MS}`);
    viewer.play(!prefersStill());
  };

  return (
    <>
      <p>Settings are entries in the log, so all nodes change them at the same place.</p>
      {settings === undefined ? (
        <Pending answer={answer} />
      ) : (
        <>
          {size("segmentBytes", "segment.bytes")}
          {size("retentionBytes", "retention.bytes")}
          {settings.remoteStorageEnable === true &&
            size("localRetentionBytes", "local.retention.bytes")}
          <Facts rows={[["cleanup.policy", settings.cleanupPolicy]]} />
        </>
      )}
      <h3>A new sandbox with …</h3>
      <nav>
        {OTHER_LOGS.map(([variant, text]) => (
          <button type="button" key={variant} onClick={() => open(variant)}>
            {text}
          </button>
        ))}
      </nav>
    </>
  );
}
