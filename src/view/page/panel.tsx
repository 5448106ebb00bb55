import { Component, type ComponentChildren } from "preact";
import { indexText, offsetText } from "../numbers.ts";
import { type Answer, messageOf } from "./answers.ts";
import { Icon } from "./icon.tsx";
import type { ToolSelection } from "./selection.ts";
import type { Viewer } from "./viewer.ts";

interface PartProps {
  readonly name: string;
  readonly children: ComponentChildren;
}

/** A part of the page. An error in it is shown in its place, and stops no other part. */
export class Part extends Component<PartProps, { error: string | undefined }> {
  static override getDerivedStateFromError(thrown: unknown): { error: string } {
    return { error: messageOf(thrown) };
  }

  override render(): ComponentChildren {
    const { error } = this.state;
    if (error === undefined) return this.props.children;
    return (
      <p role="alert" class="failure part-failure">
        The page cannot show {this.props.name}: {error}{" "}
        <button type="button" onClick={() => this.setState({ error: undefined })}>
          Try again
        </button>
      </p>
    );
  }
}

export interface ToolProps extends Omit<ToolSelection, "kind"> {
  readonly viewer: Viewer;
}

interface PanelProps {
  readonly viewer: Viewer;
  readonly title: string;
  readonly source?: string;
  readonly children: ComponentChildren;
}

/**
 * The column beside the nodes. It has details or a table, and names the source file behind them.
 */
export function Panel({ viewer, title, source, children }: PanelProps) {
  return (
    <section class="details" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <button
          type="button"
          aria-label="Close the details"
          onClick={() => viewer.select(undefined)}
        >
          <Icon name="close" />
        </button>
      </header>
      {children}
      {source !== undefined && (
        <p class="source">
          Decided by <code>{source}</code>
        </p>
      )}
    </section>
  );
}

export type Row = readonly [name: string, value: ComponentChildren];

/** A list of names and values. Unknown values are left out. */
export function Facts({ rows }: { readonly rows: readonly Row[] }) {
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

/** Stands in for an answer that has not come, or says why there is none. */
export function Pending({ answer }: { readonly answer: Answer<unknown> }) {
  if (answer.error !== undefined) return <p class="failure">{answer.error}</p>;
  return <p aria-busy="true">Asking the node …</p>;
}

/** Stands in for the result of an action, which arrives only while the scene plays. */
export function UnderWay({ viewer }: { readonly viewer: Viewer }) {
  return <p role="status">Asking the node …{!viewer.isPlaying && " Press Play to go on."}</p>;
}

interface FieldProps {
  readonly label: string;
  readonly button: string;
  readonly initial: string;
  readonly onSubmit: (text: string) => void;
}

/** A form with one text field and its button. */
export function FieldForm({ label, button, initial, onSubmit }: FieldProps) {
  return (
    <form
      class="field"
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit(event.currentTarget.querySelector("input")?.value.trim() ?? "");
      }}
    >
      <label>
        {label} <input type="text" required defaultValue={initial} />
      </label>
      <button type="submit">{button}</button>
    </form>
  );
}

export function shownIndex(index: number | undefined): string | undefined {
  return index === undefined ? undefined : indexText(index);
}

export function shownOffset(offset: number | undefined): string | undefined {
  return offset === undefined ? undefined : offsetText(offset);
}

export { shortNames } from "../numbers.ts";

/** Renders a text, and formats each part between backticks as code. */
export function withCode(text: string): ComponentChildren {
  return text.split(/`([^`]+)`/).map((part, at) => (at % 2 ? <code key={at}>{part}</code> : part));
}
