// This file checks the digests that a request gives for its body: those of RFC 9530, and the older
// ones of RFC 3230 and RFC 1864.
import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { invalid } from "../../common/errors.ts";
import { HttpError } from "./headers.ts";

/** This digest covers the body after its `Content-Encoding` is removed, and the others before. */
const UNENCODED = "Unencoded-Digest";
const FIELDS = ["Content-Digest", "Repr-Digest", "Digest", "Content-MD5", UNENCODED];

/** Node's name for each algorithm. */
const ALGORITHMS: ReadonlyMap<string, string> = new Map([
  ["sha-256", "sha256"],
  ["sha-512", "sha512"],
  ["sha", "sha1"],
  ["md5", "md5"],
]);

/** Matches `sha-256=:BASE64:`, which may have parameters, or the older `SHA-256=BASE64`. */
const MEMBER = /^\s*([^=]+)=(:?)([\w+/=-]+)\2\s*(?:;.*)?$/;

type Fields = NodeJS.Dict<string | string[]>;

/** A digest that the request gives. */
interface Claim {
  readonly field: string;
  readonly algorithm: string;
  readonly base64: string;
}

function fieldsIn(fields: Fields): readonly string[] {
  return FIELDS.filter((field) => fields[field.toLowerCase()] !== undefined);
}

/** Whether the request has a digest in its headers, or announces one for its trailers. */
export function announcesDigest({ headers }: IncomingMessage): boolean {
  const trailers = headers.trailer?.toLowerCase().split(/[\s,]+/) ?? [];
  const isInTrailers = FIELDS.some((field) => trailers.includes(field.toLowerCase()));
  return isInTrailers || fieldsIn(headers).length > 0;
}

/**
 * Checks all digests of a request whose body has arrived.
 * @throws LogError INVALID_ARGUMENT
 */
export async function checkDigests(
  { headers, trailers }: IncomingMessage,
  sent: () => AsyncIterable<Buffer>,
  decoded: () => AsyncIterable<Buffer>,
): Promise<void> {
  for (const { algorithm, base64, field } of [headers, trailers].flatMap(claimsIn)) {
    const hash = createHash(ALGORITHMS.get(algorithm) as string);
    for await (const chunk of field === UNENCODED ? decoded() : sent()) hash.update(chunk);
    const actual = hash.digest();
    if (actual.equals(Buffer.from(base64, "base64"))) continue;

    throw invalid(
      `the body contradicts its ${field}: its ${algorithm} is ${actual.toString("base64")}`,
      "send it again; a digest is written in base64, and curl -d changes a file: use --data-binary",
    );
  }
}

/**
 * Passes on a body that announces no digest.
 * @throws LogError INVALID_ARGUMENT if one follows nevertheless
 */
export async function* withoutDigest(
  request: IncomingMessage,
  chunks: AsyncIterable<Buffer>,
): AsyncGenerator<Buffer> {
  yield* chunks;
  const [late] = fieldsIn(request.trailers);
  if (late === undefined) return;
  throw invalid(
    `the trailer ${late} comes too late to be checked`,
    `announce it: Trailer: ${late}`,
  );
}

/** Returns one claim for each algorithm of each field. As in RFC 9651, the last value counts. */
function claimsIn(fields: Fields): readonly Claim[] {
  return fieldsIn(fields).flatMap((field) => {
    const text = String(fields[field.toLowerCase()]);
    const claims = new Map<string, Claim>();
    for (const member of field === "Content-MD5" ? [`md5=${text}`] : text.split(",")) {
      const [, name, , base64 = ""] = MEMBER.exec(member) ?? [];
      if (name === undefined) throw uncheckable(`the header ${field} is malformed`);
      const algorithm = name.toLowerCase();
      if (ALGORITHMS.has(algorithm)) claims.set(algorithm, { field, algorithm, base64 });
    }

    if (claims.size === 0) throw uncheckable(`the header ${field} has no algorithm known here`);
    return [...claims.values()];
  });
}

function uncheckable(message: string): HttpError {
  const hint = "write Content-Digest: sha-256=:BASE64:, or use sha-512";
  const wanted = { "want-content-digest": "sha-256=10, sha-512=10" };
  return new HttpError(400, { code: "INVALID_ARGUMENT", message, hint }, wanted);
}
