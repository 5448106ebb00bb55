import type { IncomingMessage } from "node:http";

/**
 * Rewrites the target of a request to the one form that routes compare, because RFC 9110 lets
 * clients spell it in several ways. A whole URL, as a proxy gets it, becomes a path and replaces
 * `Host`. Letters, digits and `-._~` in the path lose their percent-encoding.
 */
export function normalizeTarget(request: Pick<IncomingMessage, "headers" | "url">): void {
  const [, authority, path = "", query = ""] =
    /^(?:https?:\/\/([^/?]*))?([^?]*)(.*)$/is.exec(request.url ?? "") ?? [];
  const host = authority ?? request.headers.host;
  if (host !== undefined) request.headers.host = host.toLowerCase();
  const plain = path.replaceAll(/%[2-7][\da-f]/gi, (escaped) => {
    const character = decodeURIComponent(escaped);
    return /[\w.~-]/.test(character) ? character : escaped;
  });
  request.url = `${plain === "" ? "/" : plain}${query}`;
}
