import type { ProgramStep } from "../programs.ts";
import type { Viewer } from "./viewer.ts";

const SHOWN_STEPS = 5;
const STATE_TEXTS = { running: "runs", crashed: "is down", done: "has ended" } as const;

/** A row for each program of a recorded test, with its latest steps. */
export function ProgramRows({ viewer: { programs, nowMs } }: { readonly viewer: Viewer }) {
  if (programs.size === 0) return null;
  return (
    <div id="programs">
      {[...programs].map(([name, steps]) => (
        <ProgramRow key={name} name={name} past={steps.filter(({ timeMs }) => timeMs <= nowMs)} />
      ))}
    </div>
  );
}

interface RowProps {
  readonly name: string;
  readonly past: readonly ProgramStep[];
}

function ProgramRow({ name, past }: RowProps) {
  const last = past.at(-1);
  return (
    <section aria-label={`The program ${name}`}>
      <p>
        <b>{name}</b> {last === undefined ? "has not started" : STATE_TEXTS[last.state]}
      </p>
      <ol>
        {past.slice(-SHOWN_STEPS).map(({ text, state }, at) => (
          <li key={at} class={state} title={text}>
            {text}
          </li>
        ))}
      </ol>
    </section>
  );
}
