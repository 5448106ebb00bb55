import type { GuardedCall } from "../../wire/grpc/grpc-port.ts";
import type { AccessControl } from "../access.ts";

export const IDENTITY_HINT =
  "-H 'Authorization: Bearer TOKEN', or --cert and --key, say who you are";

/**
 * Returns the headers of a 401, which tells a refused caller to identify itself. Returns undefined
 * if the caller has a valid token or certificate, and so gets 403.
 */
export function challengeOf(
  access: AccessControl | undefined,
  call: Omit<GuardedCall, "path">,
): Readonly<Record<string, string>> | undefined {
  const hasToken = call.headers.authorization !== undefined;
  const isKnown = hasToken
    ? access?.knows(call) !== false
    : call.connection.caller?.name !== undefined;
  if (isKnown) return undefined;
  return { "www-authenticate": `Bearer realm="balsa"${hasToken ? ', error="invalid_token"' : ""}` };
}
