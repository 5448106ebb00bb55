/**
 * The seed is the same in every run, so that results do not vary. `npm run fuzz` draws a new one.
 */
export const SEED = positive("FUZZ_SEED");

const FACTOR = positive("FUZZ_FACTOR");

/** A test that only repeats others exists if this is true. A comment there names those others. */
export const IS_SECOND_TIER = FACTOR > 1;

/** Returns the number of rounds of a costly random test: `few`, or a multiple in `npm run fuzz`. */
export function rounds(few: number): number {
  return few * FACTOR;
}

/** Returns `few` in every run, and `all` in `npm run fuzz`, which `.ci/release` calls. */
export function byTier<Few, All>(few: Few, all: All): Few | All {
  return IS_SECOND_TIER ? all : few;
}

function positive(variable: string): number {
  const text = process.env[variable] || "1";
  if (!/^[1-9]\d{0,8}$/.test(text)) {
    throw new Error(`${variable}: "${text}" is not a whole number from 1 to 999999999`);
  }
  return Number(text);
}
