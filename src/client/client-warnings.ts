import { Mistakes } from "./mistakes.ts";

/** Those of all clients in this process: each becomes one process warning. */
export const processMistakes = new Mistakes((text) => process.emitWarning(text, "BalsaWarning"));
