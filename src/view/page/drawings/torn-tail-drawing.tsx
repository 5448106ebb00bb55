import { scaleOf } from "../../drawings/bar.ts";
import { drawTornTail, tornWriteOf } from "../../drawings/torn-tail.ts";
import { Pending, type ToolProps } from "../panel.tsx";
import { Bytes, FileBar } from "./file-bar.tsx";

/**
 * Draws the segment file that a power cut has torn, once for each stage reached so far: after the
 * power cut, after the restart, and after the node has synced new entries.
 */
export function TornTail({ viewer, node }: ToolProps) {
  const torn = viewer.isSimulated ? tornWriteOf(viewer.history, node, viewer.nowMs) : undefined;
  if (torn === undefined) return null;

  const answer = viewer.layouts(node, torn.momentsMs);
  const stages = drawTornTail(torn, answer.value ?? []);
  const scale = scaleOf(stages.map(({ bar }) => bar));

  return (
    <figure class="drawing torn-tail">
      {answer.value === undefined && <Pending answer={answer} />}
      {stages.map(({ title, text, bar, indexed }) => (
        <div key={title}>
          <p>
            <b>{title}.</b> {text}
          </p>
          <FileBar bar={bar} scale={scale} />
          <Bytes parts={indexed} scale={scale} isThin />
        </div>
      ))}
      {stages.length > 0 && (
        <p class="quiet">The thin row below a file marks the entries that its index has.</p>
      )}
    </figure>
  );
}
