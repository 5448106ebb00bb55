import { runScript } from "../child.ts";
import type { Figure } from "../figure.ts";
import type { BenchOptions } from "../options.ts";
import { BALSA, measureInTurn, type Subject } from "../peers/subjects.ts";
import { limitCpu } from "./cpu-limits.ts";
import { NEVER_MS } from "./recovered.ts";
import type { Recovery } from "./recovery-load.ts";

interface Row extends Pick<Figure, "what" | "unit" | "goal"> {
  readonly value: (recovery: Recovery) => number;
}

const ROWS: readonly Row[] = [
  {
    what: `from a pause until appends are served (${NEVER_MS / 1000} s: never)`,
    unit: "ms",
    goal: 20_000,
    value: ({ recoveredMs }) => recoveredMs ?? NEVER_MS,
  },
  { what: "the limit of each node, share of a core", unit: "%", value: ({ limit }) => limit },
];

/**
 * Measures how soon a cluster with limited CPU serves its load again after a pause. One round takes
 * minutes. From `others`, only NATS is measured.
 */
export async function measureRecovery(
  others: readonly Subject[],
  { names, directory, rounds, cpus }: BenchOptions,
): Promise<readonly Figure[]> {
  if (!names.has("recovery")) return [];
  // Set and lift a limit now, so that a machine that allows none fails before the long setup.
  limitCpu([process.pid], 1)();
  const nats = others.filter(({ name }) => name.startsWith("NATS"));
  const [balsa, ...peers] = await measureInTurn(
    [BALSA, ...nats],
    { directory, rounds },
    (nodes) => {
      const words = [JSON.stringify(nodes.target), JSON.stringify({ pids: nodes.pids, cpus })];
      return runScript<Recovery>("recovery/recovery-load", words, []);
    },
  );
  return ROWS.flatMap(({ value, goal, ...row }): Figure[] => {
    const figure = { ...row, name: "recovery", better: "lower" } as const;
    const own = (balsa?.rounds ?? []).map((round) => ({ value: value(round) }));
    const beside = peers.map((peer) => ({
      ...figure,
      what: `${row.what}, beside NATS`,
      against: peer.name,
      rounds: peer.rounds.map((round, at) => ({
        value: own[at]?.value ?? NaN,
        against: value(round),
      })),
    }));
    return [{ ...figure, ...(goal !== undefined && { goal }), rounds: own }, ...beside];
  });
}
