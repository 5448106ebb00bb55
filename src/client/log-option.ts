import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";

/**
 * Other unknown options do no harm. With this one, a call would write to the wrong log, or trim it.
 * @param own the log that the call concerns
 * @throws LogError INVALID_ARGUMENT
 */
export function refuseOtherLog(options: object | undefined, own: string = DEFAULT_LOG_NAME): void {
  const given: { readonly log?: unknown } | undefined = options;
  const log = given?.log;
  if (typeof log !== "string" || log === own) return;
  throw new LogError("INVALID_ARGUMENT", 'there is no option "log"', {
    hint: `client.log(${JSON.stringify(log)}) is the handle for that log`,
  });
}
