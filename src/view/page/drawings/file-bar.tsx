import type { ByteRange } from "../../../common/scene/disk-recording.ts";
import { type Bar, bytesText, type Part, type Tone } from "../../drawings/bar.ts";
import { shortNames } from "../panel.tsx";

/** Returns the CSS position and width of a byte range, on a bar that represents `scale` bytes. */
function placeOf([from, to]: ByteRange, scale: number): Record<string, string> {
  return { left: `${(100 * from) / scale}%`, width: `${(100 * (to - from)) / scale}%` };
}

interface BytesProps {
  readonly parts: readonly Part[];
  readonly scale: number;
  /** The bytes that the current step reads or writes. */
  readonly touched?: ByteRange | undefined;
  readonly isThin?: boolean | undefined;
}

export function Bytes({ parts, scale, touched, isThin = false }: BytesProps) {
  const titleOf = ({ range, title }: Part) => `${bytesText(range)}: ${title}`;
  return (
    <div
      class={isThin ? "byte-bar thin" : "byte-bar"}
      role="img"
      aria-label={parts.map(titleOf).join("; ") || "no bytes"}
    >
      {parts.map((part, at) => (
        <div
          key={at}
          class={`part ${part.tone}${part.isMarked === true ? " marked" : ""}`}
          style={{ ...placeOf(part.range, scale), "--letters": part.label?.length ?? 0 }}
          title={titleOf(part)}
        >
          {part.label !== undefined && <span>{part.label}</span>}
        </div>
      ))}
      {touched !== undefined && <div class="touched" style={placeOf(touched, scale)} />}
    </div>
  );
}

interface FileProps extends Omit<BytesProps, "parts"> {
  readonly bar: Bar;
  readonly isUsed?: boolean | undefined;
}

export function FileBar({ bar, isUsed = false, ...bytes }: FileProps) {
  const { name, size, parts, remarks = [] } = bar;
  return (
    <div class={isUsed ? "file used" : "file"}>
      <p>
        <code title={name}>{shortNames(name)}</code> <span class="quiet">{size} bytes</span>
        {remarks.map((remark) => (
          <em key={remark}>{shortNames(remark)}</em>
        ))}
      </p>
      <Bytes parts={parts} {...bytes} />
    </div>
  );
}

export function Legend({ tones }: { readonly tones: Partial<Record<Tone, string>> }) {
  return (
    <ul class="legend">
      {Object.entries(tones).map(([tone, meaning]) => (
        <li key={tone}>
          <i class={`part ${tone}`} /> {meaning}
        </li>
      ))}
    </ul>
  );
}

/** A horizontal range, as fractions (0 to 1) of the drawing's width. */
export type Share = readonly [left: number, right: number];

/**
 * Draws a funnel between two rows of a drawing, from a range of the upper row to a range of the
 * lower row.
 */
export function Funnel({ from, to }: { readonly from: Share | undefined; readonly to: Share }) {
  return (
    <svg class="funnel" viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
      {from !== undefined && <polygon points={`${from[0]},0 ${from[1]},0 ${to[1]},1 ${to[0]},1`} />}
    </svg>
  );
}
