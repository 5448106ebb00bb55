import { runScript } from "../child.ts";
import type { Figure } from "../figure.ts";
import type { BenchOptions } from "../options.ts";
import { BALSA, measureInTurn, type Subject } from "../peers/subjects.ts";
import { type Path, PATHS } from "./paths.ts";

/** A system's figures in each round, in the order of the path's readings. */
interface PathRounds {
  /** The system's name and version. */
  readonly name: string;
  readonly rounds: readonly (readonly (number | null)[])[];
}

interface PathOptions extends Pick<BenchOptions, "names" | "directory" | "rounds"> {
  /** Flags for Node in Balsa's processes: the nodes, and "client". */
  readonly nodeFlags: (name: string) => readonly string[];
}

/** Measures the named paths on Balsa, and on etcd and NATS if `others` has them with syncs. */
export async function measurePaths(
  others: readonly Subject[],
  options: PathOptions,
): Promise<readonly Figure[]> {
  const subjects = [BALSA, ...others.filter(({ name, syncs }) => syncs && !/^Kafka/.test(name))];
  const figures: Figure[] = [];
  for (const path of PATHS.filter(({ name }) => options.names.has(name))) {
    const [balsa, ...peers] = await measureInTurn(subjects, options, ({ target }) => {
      const flags = target?.client === "balsa" ? options.nodeFlags("client") : [];
      const words = [JSON.stringify(target), path.name];
      return runScript<readonly (number | null)[]>("paths/path-load", words, flags);
    });
    figures.push(...pathFigures(path, balsa?.rounds ?? [], peers));
  }
  return figures;
}

/** Returns a figure for each reading and each system that has it, or else Balsa's figure alone. */
export function pathFigures(
  { name, readings }: Path,
  balsa: PathRounds["rounds"],
  peers: readonly PathRounds[],
): readonly Figure[] {
  return readings.flatMap(({ what, unit, goal }, at) => {
    const rounds = balsa.map((round) => ({ value: round[at] ?? Number.NaN }));
    const alone: Figure = { name, what, unit, better: unit === "ms" ? "lower" : "higher", rounds };
    const able = peers.filter((peer) => peer.rounds.every((round) => round[at] !== null));
    if (able.length === 0) return [alone];
    return able.map((peer) => {
      const [system] = peer.name.split(" ");
      return {
        ...alone,
        what: `${what}, beside ${system}`,
        ...(goal !== undefined && system === goal.against ? { goal: goal.ratio } : {}),
        against: peer.name,
        rounds: rounds.map(({ value }, round) => {
          return { value, against: peer.rounds[round]?.[at] ?? Number.NaN };
        }),
      };
    });
  });
}
