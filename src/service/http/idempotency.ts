// This file turns the header `Idempotency-Key` into the name of a producer for one request.
import { createHash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { invalid, LogError } from "../../common/errors.ts";
import type { OpenNameRequest } from "../../wire/messages/log-messages.ts";
import type { ServiceContext } from "../context.ts";
import { HttpError } from "./headers.ts";

/**
 * Returns the key of a request. The IETF's draft puts it in quotes, and most senders do not.
 * @throws LogError INVALID_ARGUMENT
 */
export function idempotencyKeyIn(headers: IncomingHttpHeaders): string | undefined {
  const key = headers["idempotency-key"]?.toString().replace(/^"(.*)"$/, "$1");
  if (key !== "") return key;
  throw invalid("the header Idempotency-Key is empty", "give each request its own, such as a UUID");
}

/** Whether every member knows such names. An older leader would keep one as a named producer. */
export function takesIdempotencyKeys({ node }: ServiceContext): boolean {
  return node.defaultLog.status().clusterVersion >= SINCE_VERSION.requestNames;
}

export function needsUpgrade(): LogError {
  return invalid(
    `Idempotency-Key needs cluster version ${SINCE_VERSION.requestNames}`,
    "start the new release on all nodes, and then run `balsa upgrade`; " +
      "after that, no node can go back to the old release",
  );
}

/**
 * Returns the call that opens the name of a request. Its holder is a hash of the request, so the
 * leader gives the name only to a true repeat.
 * @param name the key, together with the caller, so that two callers' keys never meet
 * @param meaning whatever else decides which records the body gives
 */
export async function openingOfRequest(
  name: string,
  meaning: string,
  body: AsyncIterable<Buffer>,
): Promise<OpenNameRequest> {
  const hash = createHash("sha256").update(JSON.stringify([name, meaning]));
  for await (const chunk of body) hash.update(chunk);

  return {
    name: createHash("sha256").update(name).digest("hex"),
    holder: Number(hash.digest().readBigUInt64BE() >> 11n),
    resumes: false,
    forRequest: true,
  };
}

/** Explains why the name of a request was not opened. */
export function refusalOfKey(thrown: unknown): unknown {
  if (!(thrown instanceof LogError) || thrown.code !== "PRODUCER_FENCED") return thrown;
  return new HttpError(422, {
    code: "INVALID_ARGUMENT",
    message: "the Idempotency-Key belongs to a request with another body or other parameters",
    hint: "give each request its own key, and repeat a request unchanged",
  });
}

/** Explains why a request has lost its name while it appended. */
export function lossOfKey(thrown: unknown): unknown {
  if (!(thrown instanceof LogError) || thrown.code !== "SEQUENCE_CONFLICT") return thrown;
  return new LogError("PRODUCER_FENCED", "a later request has taken over the Idempotency-Key", {
    outcome: "unknown",
    hint: "wait for the answer to that request, or repeat this one",
  });
}
