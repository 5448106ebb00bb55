import { parseArgs } from "node:util";
import { LOOPS } from "./soak/loops.ts";
import { MAX_GROWTH_BYTES, soak } from "./soak/measure.ts";

/**
 * Runs the loops that last as long as a program, and fails if the heap grows in one of them.
 * usage: npm run tool -- soak [--rounds N] [LOOP …]
 */
async function main(): Promise<number> {
  const options = { rounds: { type: "string", default: "200000" } } as const;
  const { positionals, values } = parseArgs({ options, allowPositionals: true });
  const rounds = Number(values.rounds);
  if (!Number.isSafeInteger(rounds) || rounds < 4) {
    return refuse(`--rounds is ${values.rounds}: give a whole number, 4 or more`);
  }
  const names = LOOPS.map(({ name }) => name);
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) return refuse(`there is no loop ${unknown}: ${names.join(", ")}`);

  console.log(`${rounds} rounds. Heap in MiB after each quarter, and growth in the second half:`);
  let failed = 0;
  for (const loop of LOOPS) {
    if (positionals.length > 0 && !positionals.includes(loop.name)) continue;
    const { bytesPerRound, heapBytes, isFlat } = await soak(loop, rounds);
    const heaps = heapBytes.map((bytes) => (bytes / 2 ** 20).toFixed(1).padStart(7)).join("");
    const growth = `${bytesPerRound.toFixed(1).padStart(9)} B/round`;
    console.log(`${loop.name.padEnd(12)}${heaps}${growth}  ${isFlat ? "flat" : "GROWS"}`);
    if (!isFlat) failed++;
  }
  if (failed > 0) {
    console.error(`loops that grew by more than ${MAX_GROWTH_BYTES} bytes: ${failed}`);
  }
  return failed > 0 ? 1 : 0;
}

function refuse(message: string): number {
  console.error(`soak: ${message}`);
  return 2;
}

process.exitCode = await main();
