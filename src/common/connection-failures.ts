// Only this file tells from a text why a node was not reached. There is no code to test: grpc-js
// passes on only the text of a socket's error, and `NodeStatus.error` is a text in every release.

export const REFUSED = "connection refused";
const NO_ANSWER = "no answer within";

const PATTERNS = {
  refused: new RegExp(`ECONNREFUSED|${REFUSED}`),
  timeout: new RegExp(NO_ANSWER),
  unknownHost: /Name resolution failed/,
  closed: /^Failed to connect/,
  reset: /^read ECONNRESET/,
  otherProtocol: /Protocol error|does not implement|Parse Error/i,
  // Docker and Podman pass on the words of Linux, macOS or Windows, with one status for all faults.
  foreignAddress:
    /\bbind\b.*(assign requested address|address is not valid|on the specified endpoint)/is,
} as const;

/** Whether the text of an error reports one of these failures. */
export function isFailure(text: string, ...kinds: readonly (keyof typeof PATTERNS)[]): boolean {
  return kinds.some((kind) => PATTERNS[kind].test(text));
}

/** Shortens gRPC's long message about a refused connection, and leaves other texts as they are. */
export function shortFailure(text: string): string {
  return isFailure(text, "refused") ? REFUSED : text;
}

/** Says why a member did not answer, and at which address. */
export function whyDown(member: {
  readonly clientAddress: string;
  readonly error: string;
}): string {
  const why = shortFailure(member.error);
  return why.includes(member.clientAddress) ? why : `${why} at ${member.clientAddress}`;
}

export function noAnswerWithin(timeoutMs: number): string {
  return `${NO_ANSWER} ${timeoutMs} ms`;
}
