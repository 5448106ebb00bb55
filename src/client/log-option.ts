import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { isSamePartition } from "../common/partition-name.ts";

/**
 * Refuses options that name another log, or that are themselves a log. The hint names the right
 * handle, which the check of unknown options cannot do.
 * @param own the log that the call works on
 * @throws LogError INVALID_ARGUMENT
 */
export function refuseOtherLog(options: object | undefined, own: string = DEFAULT_LOG_NAME): void {
  const given: { readonly log?: unknown; readonly 0?: unknown } | undefined = options;
  // The index 0 also reveals a string that was spread into other options.
  if (typeof given?.[0] === "string" || isHandle(given)) {
    throw new LogError("INVALID_ARGUMENT", "the options are a string or a log, not an object", {
      hint: 'write them as { name: value }; client.log("orders") is the handle for another log',
    });
  }

  const log = isHandle(given?.log) ? given.log.name : given?.log;
  if (typeof log !== "string" || isSamePartition(log, own)) return;
  throw new LogError("INVALID_ARGUMENT", 'there is no option "log"', {
    hint: `client.log(${JSON.stringify(log)}) is the handle for that log`,
  });
}

/** Recognizes a log handle by `admin`, its only own property, which survives spreading. */
function isHandle(value: unknown): value is { readonly name: string } {
  const { admin } = Object(value) as { readonly admin?: { readonly trim?: unknown } };
  return typeof admin === "object" && typeof admin?.trim === "function";
}
