import type { MessageRecord } from "../../common/scene/scene.ts";
import type { NodeView } from "../history.ts";
import { termOf } from "./layout.ts";
import { messageText } from "./message-drawing.ts";
import { MessageMarks } from "./message-marks.tsx";
import { Facts, Panel, type Row } from "./panel.tsx";
import type { Selection } from "./selection.ts";
import type { Viewer } from "./viewer.ts";

const SHOWN_MESSAGES = 12;

interface DetailsProps {
  readonly viewer: Viewer;
  readonly selected: Selection;
}

/**
 * Shows the state and the messages of nodes that run a student's own Raft implementation. It adds
 * no explanations, because the rules of that implementation are unknown.
 */
export function ForeignDetails({ viewer, selected }: DetailsProps) {
  if (selected.kind === "message") return <Message viewer={viewer} message={selected.message} />;

  const { history, nowMs } = viewer;
  const { node } = selected;
  const view = history.at(node, nowMs) ?? {};
  const rows: readonly Row[] = [
    ["role", view.process === "down" ? "down" : view.role],
    ["term", view.term],
    ["last entry", view.lastIndex],
    ["commitIndex", view.commitIndex],
    ["applied up to", view.appliedIndex],
  ];
  const copiesOf = (index: number): Row[] =>
    history.nodes.map((each) => [`on ${each}`, entryText(history.at(each, nowMs) ?? {}, index)]);

  return (
    <Panel viewer={viewer} title={selected.kind === "entry" ? `Entry ${selected.index}` : node}>
      <Facts rows={selected.kind === "entry" ? copiesOf(selected.index) : rows} />
      <h3>The last messages of {node}</h3>
      <Messages viewer={viewer} node={node} />
      <h3>What {node} has saved</h3>
      <pre>{view.saved ?? "nothing"}</pre>
    </Panel>
  );
}

function entryText(view: NodeView, index: number): string {
  const { commands = [], commitIndex = 0, firstIndex = 1 } = view;
  if (index < firstIndex) return "in the snapshot";
  const command = commands[index - firstIndex];
  if (command === undefined) return "missing";
  return `${command} of term ${termOf(view, index)}${index <= commitIndex ? ", committed" : ""}`;
}

function Messages({ viewer, node }: { readonly viewer: Viewer; readonly node: string }) {
  const { history, nowMs } = viewer;
  const timeOf = ({ from, sentMs, timeMs }: MessageRecord): number =>
    from === node ? sentMs : timeMs;
  const messages = history
    .messagesBetween(0, nowMs)
    .filter(({ from, to, lost }) => from === node || (to === node && lost === undefined))
    .filter((message) => timeOf(message) <= nowMs)
    .sort((a, b) => timeOf(a) - timeOf(b))
    .slice(-SHOWN_MESSAGES)
    .reverse();

  return (
    <table>
      <tbody>
        {messages.map((message, at) => (
          <tr key={at}>
            <td>{(timeOf(message) / 1000).toFixed(3)}</td>
            <td>
              <button type="button" onClick={() => viewer.select({ kind: "message", message })}>
                {message.type}
              </button>
            </td>
            <td>
              {message.from === node ? `to ${message.to}` : `from ${message.from}`}, term{" "}
              {message.term}
              {message.timeMs > nowMs ? ", on its way" : message.lost !== undefined && ", lost"}
              {message.timeMs <= nowMs && <MessageMarks message={message} />}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Message({
  viewer,
  message,
}: {
  readonly viewer: Viewer;
  readonly message: MessageRecord;
}) {
  const { type, term, fields, sentMs, timeMs, lost } = message;
  const rows: readonly Row[] = [
    ["term", term],
    ...Object.entries(fields).map(([name, value]): Row => [name, String(value)]),
    ["sent at", `${(sentMs / 1000).toFixed(3)} s`],
    ["arrives at", lost === undefined ? `${(timeMs / 1000).toFixed(3)} s` : undefined],
  ];

  return (
    <Panel viewer={viewer} title={type}>
      <p class="lines">{messageText(message)}</p>
      <Facts rows={rows} />
    </Panel>
  );
}
