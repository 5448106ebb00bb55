import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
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
 * A hook that tracks which of a drawing's `count` steps is shown. If `plays` is true, playback
 * starts at the first step. Otherwise the drawing is paused at the last step.
 */
export function useSteps(count: number, plays: boolean): Steps {
  const [{ at, wantsToPlay }, set] = useState({ at: plays ? 0 : count - 1, wantsToPlay: plays });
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

interface Props {
  readonly steps: Steps;
  /** What happens in the current step. */
  readonly children: ComponentChildren;
}

export function Stepper({ steps: { at, count, isPlaying, go, toggle }, children }: Props) {
  const button = (label: string, icon: "previous" | "next", to: number) => (
    <button
      type="button"
      aria-label={label}
      title={label}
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
