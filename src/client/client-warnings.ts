import { Mistakes } from "./mistakes.ts";

/**
 * The usage mistakes of all clients in this process. Each is reported once, as a process warning.
 */
export const processMistakes = new Mistakes((text) => process.emitWarning(text, "BalsaWarning"));
