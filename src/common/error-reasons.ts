import { isError } from "./realms.ts";

/**
 * A cause of an error that Balsa's own code must tell apart from other causes with the same code.
 * Reasons are internal: they are not fields of the error, and they are not sent over the network.
 */
export type ErrorReason =
  /** The client refused to encode a batch because it has too many bytes. */
  | "batchTooLarge"
  /** The server closed the connection during the TLS handshake. */
  | "closedInHandshake"
  /** The caller gave the id of a deleted log, whose name the node has forgotten. */
  | "deletedLogId"
  /** The TLS handshake failed for another reason than a closed connection. */
  | "noTls"
  /** A key of the batch belongs in another partition of a topic with `key.routing=hash`. */
  | "strayKey"
  /** The error wraps an unexpected exception, for example from a bug. `LogError.from` sets this. */
  | "unexpected";

/** The symbol is registered, because Jest may load this module twice. */
const REASON = Symbol.for("balsa.errorReason");

/** Attaches `reason` to `error`, and returns the error. */
export function withReason<E extends Error>(reason: ErrorReason | undefined, error: E): E {
  if (reason !== undefined) {
    Reflect.defineProperty(error, REASON, { value: reason, writable: true });
  }
  return error;
}

/** Returns the reason of an error, or else that of the nearest of its causes that has one. */
export function reasonOf(thrown: unknown): ErrorReason | undefined {
  // An application's error can be its own cause.
  const seen = new Set<Error>();
  for (let error = thrown; isError(error) && !seen.has(error); error = error.cause) {
    const reason = Reflect.get(error, REASON) as ErrorReason | undefined;
    if (reason !== undefined) return reason;
    seen.add(error);
  }
  return undefined;
}
