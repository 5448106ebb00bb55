import { writeFileSync } from "node:fs";

/**
 * The file descriptor on which a grader sends its messages. It is not stdout, because other code
 * prints there, and starting a thread makes stdout non-blocking, so that a long write fails.
 */
export const GRADER_CHANNEL = 3;

/** Blocks until the message is sent. A stream needs the event loop, which a simulation holds up. */
export function sendToParent(message: { readonly type: string }): void {
  writeFileSync(GRADER_CHANNEL, `${JSON.stringify(message)}\n`);
}
