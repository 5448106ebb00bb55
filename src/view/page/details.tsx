import type { ComponentChildren } from "preact";
import { listed } from "../../common/event-text.ts";
import type {
  FieldPicture,
  MessageRecord,
  NodePicture,
  StructurePicture,
} from "../../common/scene.ts";
import { decodeRecordBatch } from "../../wire/record-batch.ts";
import type { NodeView } from "../history.ts";
import { Moment } from "../moment.ts";
import { type Question, why } from "../why.ts";
import { AllActions } from "./actions.tsx";
import { stateText, termOf } from "./layout.ts";
import { messageText } from "./message-drawing.ts";
import type { Viewer } from "./viewer.ts";

/** What is selected, down to its bytes, and the source file that decides it. */
export function Details({ viewer }: { readonly viewer: Viewer }) {
  const { selected, history, nowMs } = viewer;
  if (selected === undefined) return null;
  if (selected.kind === "message")
    return <MessageDetails viewer={viewer} message={selected.message} />;
  const view = history.at(selected.node, nowMs) ?? {};
  if (selected.kind === "node")
    return <NodeDetails viewer={viewer} node={selected.node} view={view} />;
  if (selected.kind === "entry")
    return <EntryDetails viewer={viewer} node={selected.node} index={selected.index} view={view} />;
  return <SegmentDetails viewer={viewer} node={selected.node} file={selected.file} view={view} />;
}

interface PanelProps {
  readonly viewer: Viewer;
  readonly title: string;
  readonly source: string;
  readonly children: ComponentChildren;
}

function Panel({ viewer, title, source, children }: PanelProps) {
  return (
    <section class="details" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <button
          type="button"
          aria-label="Close the details"
          onClick={() => viewer.select(undefined)}
        >
          ✕
        </button>
      </header>
      {children}
      <p class="source">
        Decided by <code>{source}</code>
      </p>
    </section>
  );
}

type Row = readonly [name: string, value: ComponentChildren];

/** A list of names and values; what is not known is left out. */
function Facts({ rows }: { readonly rows: readonly Row[] }) {
  return (
    <dl class="facts">
      {rows
        .filter(([, value]) => value !== undefined)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

interface WhyProps {
  readonly viewer: Viewer;
  readonly ask: string;
  readonly question: Question;
}

function Why({ viewer, ask, question }: WhyProps) {
  const { reason, facts, source } = why(viewer.history, viewer.nowMs, question);
  return (
    <>
      <h3 title={source}>{ask}</h3>
      <p>{[reason, ...facts].join(" ")}</p>
    </>
  );
}

interface NodeProps {
  readonly viewer: Viewer;
  readonly node: string;
  readonly view: NodeView;
}

function NodeDetails({ viewer, node, view }: NodeProps) {
  const { nowMs, history } = viewer;
  const moment = new Moment(history, nowMs);
  const { electionDeadline, members, peers, lastIndex = 0, readers = [] } = view;
  const leftMs = electionDeadline === undefined ? 0 : electionDeadline[1] - nowMs;
  const isCutOff = moment.isCutOff(node);
  const membership = moment.membershipOf(node);
  const rows: readonly Row[] = [
    ["currentTerm", view.term],
    ["votedFor", view.votedFor ?? "nobody in this term"],
    [
      "campaigns in",
      leftMs > 0 ? `${Math.round(leftMs)} ms, unless it hears from a leader` : undefined,
    ],
    ["voters", members && listed(members.voters)],
    ["voters before the change", members?.outgoing && listed(members.outgoing)],
    ["learners", members?.learners?.length ? listed(members.learners) : undefined],
    ["named by", members && members.index > 0 ? `entry ${members.index}` : undefined],
    ["last entry", lastIndex],
    ["synced up to", view.durableIndex],
    ["commitIndex", view.commitIndex],
    ["lastApplied", view.appliedIndex],
    ["high watermark", view.highWatermark && `offset ${view.highWatermark}`],
    [
      "log begins at",
      view.logStartOffset !== undefined ? `offset ${view.logStartOffset}` : undefined,
    ],
    ["snapshot up to", view.snapshotIndex || undefined],
    ["first corrupt entry", view.firstFaulty],
    ["waits because", view.reason],
    ...readers.map(({ name, nextOffset }): Row => [name, `reads offset ${nextOffset} next`]),
  ];
  return (
    <Panel
      viewer={viewer}
      title={`${node} ${stateText({ view, isCutOff, membership })}`}
      source="src/raft/raft.ts"
    >
      <AllActions viewer={viewer} node={node} view={view} isCutOff={isCutOff} />
      <Why
        viewer={viewer}
        ask={view.role === "leader" ? "Why does it lead?" : "Why does it not lead?"}
        question={{ kind: "leader", node }}
      />
      <Why viewer={viewer} ask="Why does a read here wait?" question={{ kind: "read", node }} />
      <h3>State</h3>
      <p>Term and vote are synced to disk before another node can learn of them.</p>
      <Facts rows={rows} />
      {peers !== undefined && <Followers peers={peers} />}
      {lastIndex > 0 && (
        <button
          type="button"
          onClick={() => viewer.select({ kind: "entry", node, index: lastIndex })}
        >
          Look at entry {lastIndex}
        </button>
      )}
    </Panel>
  );
}

function Followers({ peers }: Pick<NodePicture, "peers">) {
  return (
    <table>
      <thead>
        <tr>
          <th>follower</th>
          <th>matchIndex</th>
          <th>nextIndex</th>
          <th>state</th>
        </tr>
      </thead>
      <tbody>
        {peers.map((peer) => (
          <tr key={peer.node}>
            <td>{peer.node}</td>
            <td>{peer.matchIndex}</td>
            <td>{peer.nextIndex}</td>
            <td>{peer.state}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

interface EntryProps extends NodeProps {
  readonly index: number;
}

function EntryDetails({ viewer, node, index, view }: EntryProps) {
  const { structures } = viewer;
  const frame = structures?.find(({ kind }) => kind === "frame");
  const field = (name: string) => frame?.fields.find((each) => each.name === name)?.value;
  const recordCount = Number(field("recordCount") ?? 0);
  const baseOffset = Number(field("baseOffset") ?? 0);
  const offsets = recordCount > 1 ? `${baseOffset} to ${baseOffset + recordCount - 1}` : baseOffset;
  const { firstIndex = 1, lastIndex = 0 } = view;
  const go = (to: number) => viewer.select({ kind: "entry", node, index: to });
  const rows: readonly Row[] = [
    ["index", `${index}: its place in the Raft log`],
    [
      "offset",
      frame && (recordCount > 0 ? `${offsets}: its place for readers` : "none: it has no records"),
    ],
    ["term", termOf(view, index)],
    ["type", field("type")],
    ["records", recordCount > 0 ? recordsOf(frame) : undefined],
    ["members", field("type") === "config" ? textOf(frame?.payload) : undefined],
    ["file", frame && `${frame.file.replace(/^.*\/log\//, "")}, byte ${frame.position}`],
    ["corrupt", frame?.fault],
  ];
  return (
    <Panel viewer={viewer} title={`Entry ${index} on ${node}`} source="src/raft/commit.ts">
      <nav>
        <button type="button" disabled={index <= firstIndex} onClick={() => go(index - 1)}>
          ← {index - 1}
        </button>
        <button type="button" disabled={index >= lastIndex} onClick={() => go(index + 1)}>
          {index + 1} →
        </button>
      </nav>
      <Why viewer={viewer} ask="Is it committed?" question={{ kind: "entry", node, index }} />
      <Facts rows={rows} />
      <Bytes structures={structures} missing="No file has its bytes here." />
    </Panel>
  );
}

const decoder = new TextDecoder();

function textOf(payload: string | undefined): string | undefined {
  return payload === undefined ? undefined : decoder.decode(bytesOf(payload));
}

function bytesOf(payload: string): Uint8Array {
  return Uint8Array.from(payload.split(" "), (pair) => Number.parseInt(pair, 16));
}

/** The texts of the records in a frame. */
function recordsOf(frame: StructurePicture | undefined): string | undefined {
  const payload = frame?.payload;
  if (payload === undefined || frame?.fault !== undefined) return undefined;
  // The only flag that an entry in the log can have.
  if (frame?.fields.some(({ name, value }) => name === "flags" && Number(value) > 0) === true)
    return "encrypted";
  const text = (part: Uint8Array | undefined) => (part === undefined ? "" : decoder.decode(part));
  return decodeRecordBatch(bytesOf(payload))
    .map(({ key, value }) => `${key === undefined ? "" : `${text(key)}: `}${text(value)}`)
    .join("\n");
}

interface SegmentProps extends NodeProps {
  readonly file: string;
}

function SegmentDetails({ viewer, node, file, view }: SegmentProps) {
  const segment = view.segments?.find((each) => each.file === file);
  const { structures } = viewer;
  const rows: readonly Row[] = [
    ["state", segment?.state],
    ["entries", segment && `${segment.firstIndex} to ${segment.lastIndex}`],
    ["offsets", segment && `${segment.baseOffset} to ${segment.nextOffset - 1}`],
    ["bytes", segment?.bytes],
    ["compressed to", segment?.storedBytes],
  ];
  return (
    <Panel
      viewer={viewer}
      title={`Segment ${file}`}
      source="src/runtime/replica/maintenance/retention.ts"
    >
      <Why
        viewer={viewer}
        ask="Why does it still exist?"
        question={{ kind: "segment", node, file }}
      />
      <Facts rows={rows} />
      <Bytes structures={structures} missing="It is not sealed, so it has no footer yet." />
    </Panel>
  );
}

interface MessageProps {
  readonly viewer: Viewer;
  readonly message: MessageRecord;
}

function MessageDetails({ viewer, message }: MessageProps) {
  const { type, from, to, term, sentMs, timeMs, fields, entries, implied, lost } = message;
  const rows: readonly Row[] = [
    ["from", from],
    ["to", to],
    ["term", term],
    ["entries", entries && `${entries[0]} to ${entries[1]}`],
    ...Object.entries(fields).map(
      ([name, value]): Row => [name, value === undefined ? undefined : String(value)],
    ),
    [lost === undefined ? "arrives after" : "lost after", `${(timeMs - sentMs).toFixed(1)} ms`],
  ];
  return (
    <Panel viewer={viewer} title={type} source="src/raft/messages.ts">
      <p class="lines">{messageText(message)}</p>
      {implied === true && (
        <p>Running nodes do not record messages. This one follows from what both nodes know.</p>
      )}
      <Facts rows={rows} />
    </Panel>
  );
}

interface BytesProps {
  readonly structures: readonly StructurePicture[] | undefined;
  readonly missing: string;
}

/** Every field with its bytes, as `balsa dump --hexdump` prints them. */
function Bytes({ structures, missing }: BytesProps) {
  if (structures === undefined) return null;
  if (structures.length === 0) return <p>{missing}</p>;
  return (
    <>
      {structures.map((structure) => (
        <details key={`${structure.file}${structure.position}`} open={structure.kind === "frame"}>
          <summary>
            {STRUCTURE_NAMES[structure.kind] ?? structure.kind}, {lengthOf(structure)} bytes
          </summary>
          <table class="bytes">
            <tbody>
              {structure.fields.map((field) => (
                <Field key={field.position} field={field} />
              ))}
            </tbody>
          </table>
          {structure.payload !== undefined && <pre>{structure.payload}</pre>}
        </details>
      ))}
    </>
  );
}

const STRUCTURE_NAMES: Readonly<Record<string, string>> = {
  frame: "Frame in the .log file",
  row: "Entry in the .index file",
  footer: "Footer of the .log file",
  "index header": "Header of the .index file",
};

function lengthOf({ fields, payload = "" }: StructurePicture): number {
  const count = (hex: string) => (hex === "" ? 0 : hex.split(" ").length);
  return fields.reduce((sum, { bytes }) => sum + count(bytes), count(payload));
}

function Field({ field: { name, position, bytes, value } }: { readonly field: FieldPicture }) {
  return (
    <tr title={`byte ${position}`}>
      <th>{name}</th>
      <td>
        <span>{value}</span> <code>{bytes}</code>
      </td>
    </tr>
  );
}
