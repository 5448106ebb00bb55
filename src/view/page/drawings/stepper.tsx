import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { Icon } from "../icon.tsx";

/** How long each step of an animated drawing is shown during playback. */
const STEP_MS = 1500;

export interface Steps {
  readonly at: number;
  readonly count: number;
  readonly isPlaying: boolean;
  /** Shows a step, and pauses. */
  readonly go: (to: number) => void;
  /** Starts or pauses playback. At the last step, it restarts from the first. */
  readonly toggle: () => void;
}

/**
 * A hook that tracks which of a drawing's `count` steps is shown. The drawing waits at the step
 * `start`, because playback replaces sentences that the reader may not have read.
 */
export function useSteps(count: number, start: "first" | "last"): Steps {
  const [{ at, wantsToPlay }, set] = useState({
    at: start === "first" ? 0 : count - 1,
    wantsToPlay: false,
  });
  const isPlaying = wantsToPlay && at < count - 1;
  useEffect(() => {
    if (!isPlaying) return undefined;
    const timer = setTimeout(() => set({ at: at + 1, wantsToPlay: true }), STEP_MS);
    return () => clearTimeout(timer);
  }, [at, isPlaying]);
  return {
    at,
    count,
    isPlaying,
    go: (to) => set({ at: Math.max(0, Math.min(to, count - 1)), wantsToPlay: false }),
    toggle: () => set({ at: at === count - 1 ? 0 : at, wantsToPlay: !isPlaying }),
  };
}

/** Gives the keys of a player to the steps, before they can move the cluster's time. */
function useKeys({ at, count, go, toggle }: Steps): void {
  // `useEffect` would replace the listener only after the next paint. A quick second key press
  // would then reach the old listener, which has the previous value of `at`.
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const { key, target, altKey, ctrlKey, metaKey } = event;
      const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: count }[key];
      const isOnControl = target instanceof Element && target.matches("button, summary");
      const isTyping =
        target instanceof Element && target.closest("input, select, dialog") !== null;
      if (isTyping || altKey || ctrlKey || metaKey) return;

      if (to !== undefined) go(to);
      else if (key === " " && !isOnControl) toggle();
      else return;
      event.preventDefault();
      event.stopPropagation();
    };

    addEventListener("keydown", onKey, { capture: true });
    return () => removeEventListener("keydown", onKey, { capture: true });
  });
}

interface Props {
  readonly steps: Steps;
  /** What happens in the current step. */
  readonly children: ComponentChildren;
}

export function Stepper({ steps, children }: Props) {
  useKeys(steps);
  const { at, count, isPlaying, go, toggle } = steps;

  const button = (label: string, icon: "previous" | "next", to: number) => (
    <button
      type="button"
      aria-label={label}
      title={label}
      data-steps
      disabled={to < 0 || to >= count}
      onClick={() => go(to)}
    >
      <Icon name={icon} />
    </button>
  );

  const label = isPlaying ? "Pause the steps" : "Play the steps";
  return (
    <div class="stepper">
      {button("Previous step", "previous", at - 1)}
      <button type="button" aria-label={label} title={label} onClick={toggle}>
        <Icon name={isPlaying ? "pause" : "play"} />
      </button>
      {button("Next step", "next", at + 1)}
      <output>
        Step {at + 1} of {count}
      </output>
      <p aria-live={isPlaying ? "off" : "polite"}>{children}</p>
    </div>
  );
}
