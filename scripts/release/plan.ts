import { hash } from "node:crypto";
import { filesWithTag, hasTag, takesSeed, testFiles } from "../../test/support/test-files.ts";
import type { Job } from "./job.ts";
import type { Plan } from "./schedule.ts";

/** The budget ends each search long before it has tried this many seeds. */
const MANY_SEEDS = 1_000_000;

/** Returns what the second tier runs with this seed. */
export function planFor(seed: number): Plan {
  const job = (name: string, command: string): Job => ({
    name,
    command: `FUZZ_SEED=${seed} ${command}`,
  });
  const fileJob = (path: string): Job => job(path, `npm run fuzz -- ${path}`);
  const search = (name: string, command: string) => (budgetMs: number) => {
    const budget = `--budget ${Math.ceil(budgetMs / 1000)}s`;
    return job(name, `${command} --seeds ${MANY_SEEDS} --first-seed ${seed} ${budget}`);
  };

  // The seed decides the order, so each run leaves out other files.
  const draw = (path: string): string => hash("sha1", `${seed} ${path}`);
  // The tool `memory` runs the files with that suffix.
  const files = testFiles()
    .filter((path) => takesSeed(path) && !path.includes(".memory."))
    .toSorted((one, other) => draw(one).localeCompare(draw(other)));

  return {
    tools: [
      // These run here in the size of the first tier, so that they always fit.
      { name: "release-only", command: `npx vitest run ${filesWithTag("release-only").join(" ")}` },
      job("macos", "LIKE_MACOS=1 npx vitest run --project macos"),
      job("pairs", `npm run tool -- pairs --seed ${seed}`),
      job("search", "npm run tool -- search"),
      job("planted", "npm run tool -- mutants --sample 12 --jobs 2"),
      job("memory", "npm run tool -- memory"),
      job("kubernetes", ".ci/install-tools kubernetes && test/kubernetes/run"),
    ],
    checkFiles: files.filter((path) => hasTag(path, "release")).map(fileJob),
    seededFiles: files.filter((path) => !hasTag(path, "release")).map(fileJob),
    searches: [
      search("campaign", "npm run tool -- campaign --past always"),
      search("everything", "bin/balsa sim search --faults everything"),
      search("lasting", "bin/balsa sim search --faults lasting"),
    ],
  };
}
