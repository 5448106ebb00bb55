import type { ClientContext } from "../connection/calls.ts";

/**
 * Returns the context of the log that a group reads. That is `context` itself, unless `name` is
 * another log.
 * @throws LogError INVALID_ARGUMENT
 */
export function sourceContext(context: ClientContext, name: string | undefined): ClientContext {
  if (name === undefined) return context;
  const source = context.forLog(name);
  return source.binding.key === context.binding.key ? context : source;
}
