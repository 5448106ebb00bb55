import { deletedSource } from "../../common/log-errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { exactName } from "../../common/partition-name.ts";
import type { NamesResponse } from "../../wire/messages/log-messages.ts";
import type { ClientContext } from "../connection/calls.ts";

/**
 * Returns the context of the log that a group reads. That is `context` itself, unless `name` is
 * another log.
 * @throws LogError INVALID_ARGUMENT
 */
export function sourceContext(context: ClientContext, name: string | undefined): ClientContext {
  if (name === undefined) return context;
  const source = context.forLog(name);
  return source.binding.name === context.binding.name ? context : source;
}

/**
 * Returns the context of the source that is stored with the group.
 * @throws LogError LOG_NOT_FOUND
 */
export function storedSource(
  context: ClientContext,
  group: string,
  { names }: NamesResponse,
): ClientContext {
  const { source } = names.find(({ kind, name }) => kind === "group" && name === group) ?? {};
  if (!source) return context;
  if (source.name === undefined) {
    throw errorAbout(context.binding.nameInHints, deletedSource(group));
  }
  return context.forLog(exactName(source.name), source.id || undefined);
}
