import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import type { DiskRecording, DiskStep, FilePicture } from "../../../common/scene/disk-recording.ts";
import { type Bar, scaleOf } from "../../drawings/bar.ts";
import { drawDisk, nameChangeText, type PowerCutDrawing } from "../../drawings/student-disk.ts";
import { shortNames, withCode } from "../panel.tsx";
import type { Viewer } from "../viewer.ts";
import { FileBar, Legend } from "./file-bar.tsx";
import { Stepper, type Steps, useSteps } from "./stepper.tsx";

/**
 * The most steps and files that are shown. A student's incorrect log may produce thousands of steps
 * and hundreds of files.
 */
const LISTED_STEPS = 400;
const DRAWN_FILES = 40;

const KINDS: Readonly<Record<DiskStep["kind"], string>> = {
  call: "The judge calls",
  answer: "The call ends:",
  disk: "Your code calls",
  print: "Your code prints",
  kill: "",
  powerCut: "",
  note: "",
};

/**
 * Replays, step by step, the file operations of a student's log implementation from the lab. The
 * player opens paused at the last step.
 */
export function DiskPlayer({ viewer }: { readonly viewer: Viewer }) {
  const recording = viewer.head?.disk;
  if (recording === undefined || recording.steps.length === 0) {
    return <p class="failure">{recording?.broken?.sentence ?? "This run has no steps."}</p>;
  }
  return <Player recording={recording} />;
}

function Player({ recording }: { readonly recording: DiskRecording }) {
  const steps = useSteps(recording.steps.length, "last");
  const { at } = steps;
  const { directory, bars, powerCut } = useMemo(() => drawDisk(recording, at), [recording, at]);
  const { kind, text, touched } = recording.steps[at] as DiskStep;
  const scale = scaleOf([...bars, ...(powerCut?.before ?? []), ...(powerCut?.after ?? [])]);

  return (
    <div class="disk-player drawing">
      <Verdict recording={recording} steps={steps} />
      <StepList recording={recording} steps={steps} />
      <section class="disk" aria-label="The disk">
        <Stepper steps={steps}>
          {KINDS[kind]} <code>{shortNames(text)}</code>
        </Stepper>
        <Legend tones={{ synced: "synced", unsynced: "written, but not synced", lost: "lost" }} />
        {powerCut !== undefined && <PowerCut cut={powerCut} scale={scale} steps={steps} />}
        <h3>The files after step {at + 1}</h3>
        {bars.length === 0 && <p class="quiet">There is no file.</p>}
        {drawn(bars, ({ name }) => name === touched?.file).map((bar) => (
          <div key={bar.name}>
            <FileBar
              bar={bar}
              scale={scale}
              isUsed={bar.name === touched?.file}
              touched={bar.name === touched?.file ? touched.range : undefined}
            />
            <Hex file={directory.files.find(({ name }) => name === bar.name)} />
          </div>
        ))}
        {bars.length > DRAWN_FILES && <p>The other {bars.length - DRAWN_FILES} are not drawn.</p>}
        <Names changes={directory.unsyncedNames} />
      </section>
    </div>
  );
}

function drawn(bars: readonly Bar[], matters: (bar: Bar) => boolean): readonly Bar[] {
  const first = [...bars.filter(matters), ...bars.filter((bar) => !matters(bar))];
  const chosen = new Set(first.slice(0, DRAWN_FILES));
  return bars.filter((bar) => chosen.has(bar));
}

interface Props {
  readonly recording: DiskRecording;
  readonly steps: Steps;
}

function Verdict({ recording: { broken }, steps }: Props) {
  if (broken === undefined) return <p class="banner">Your log keeps every promise in this run.</p>;
  const { sentence, guiltyStep, guilt } = broken;
  return (
    <p role="alert" class="banner broken">
      {withCode(shortNames(sentence))}
      {guiltyStep !== undefined && (
        <span>
          <button type="button" onClick={() => steps.go(guiltyStep)}>
            Show step {guiltyStep + 1}
          </button>{" "}
          {shortNames(guilt ?? "")}
        </span>
      )}
    </p>
  );
}

function bringIntoView(element: HTMLElement | null): void {
  const list = element?.parentElement;
  if (!element || !list) return;
  // Scroll only the list. `scrollIntoView` would also scroll the page, which on a phone moves the
  // drawing of the files off the screen.
  const bottom = element.offsetTop + 2 * element.offsetHeight - list.clientHeight;
  list.scrollTop = Math.min(Math.max(list.scrollTop, bottom), element.offsetTop);
}

function StepList({ recording, steps: { at, count, go } }: Props) {
  const first = Math.max(0, Math.min(at - LISTED_STEPS / 2, count - LISTED_STEPS));
  const current = useRef<HTMLLIElement>(null);
  useLayoutEffect(() => bringIntoView(current.current), [at, innerWidth, innerHeight]);

  return (
    <ol class="calls" aria-label="Steps">
      {recording.steps.slice(first, first + LISTED_STEPS).map(({ kind, text }, row) => {
        const step = first + row;
        const isGuilty = step === recording.broken?.guiltyStep;
        return (
          <li
            key={step}
            class={`${kind}${isGuilty ? " guilty" : ""}`}
            aria-current={step === at && "step"}
            ref={step === at ? current : null}
          >
            <button type="button" onClick={() => go(step)}>
              <span class="quiet">{step + 1}</span>
              <span>
                {kind === "print" && "prints "}
                {shortNames(text)}
                {isGuilty && <em>not durable</em>}
              </span>
            </button>
          </li>
        );
      })}
    </ol>
  );
}

interface PowerCutProps {
  readonly cut: PowerCutDrawing;
  readonly scale: number;
  readonly steps: Steps;
}

function PowerCut({ cut: { step, before, after, unsyncedNames }, scale, steps }: PowerCutProps) {
  const side = (bars: readonly Bar[]) =>
    bars.length === 0 ? (
      <p class="quiet">There is no file.</p>
    ) : (
      drawn(bars, ({ remarks = [] }) => remarks.length > 0).map((bar) => (
        <FileBar key={bar.name} bar={bar} scale={scale} />
      ))
    );
  return (
    <div class="power-cut">
      <div>
        <h3>
          Before the power cut of{" "}
          <button type="button" class="link" onClick={() => steps.go(step)}>
            step {step + 1}
          </button>
        </h3>
        {side(before)}
        <Names changes={unsyncedNames} />
      </div>
      <div>
        <h3>What it left</h3>
        {side(after)}
      </div>
    </div>
  );
}

function Names({ changes }: { readonly changes: PowerCutDrawing["unsyncedNames"] }) {
  if (changes.length === 0) return null;
  const texts = changes.slice(-DRAWN_FILES).map(nameChangeText);
  return <p class="names">Not synced in the directory: {shortNames(texts.join("; "))}.</p>;
}

const BYTES_IN_A_LINE = 16;

/** The bytes of a small file, as a hex dump shows them. */
function Hex({ file }: { readonly file: FilePicture | undefined }) {
  const pairs = file?.hex?.match(/../g) ?? [];
  if (pairs.length === 0) return null;
  const lines: string[] = [];
  for (let from = 0; from < pairs.length; from += BYTES_IN_A_LINE) {
    const line = pairs.slice(from, from + BYTES_IN_A_LINE);
    const letters = String.fromCharCode(...line.map((pair) => Number.parseInt(pair, 16)));
    const hex = line.join(" ").padEnd(3 * BYTES_IN_A_LINE);
    lines.push(`${String(from).padStart(4)}  ${hex} ${letters.replaceAll(/[^ -~]/g, ".")}`);
  }
  return (
    <details class="hex">
      <summary>Its bytes</summary>
      <pre>{lines.join("\n")}</pre>
    </details>
  );
}
