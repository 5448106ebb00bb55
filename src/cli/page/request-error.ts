import { type ErrorCode, LogError } from "../../common/errors.ts";
import { RequestError } from "../../view/server.ts";

const STATUS_OF_CODE: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  PERMISSION_DENIED: 403,
  LOG_NOT_FOUND: 404,
};

/** Turns an error from the cluster into an HTTP error for the web page. */
export function requestErrorOf(thrown: unknown): RequestError {
  const { code, message } = LogError.from(thrown);
  return new RequestError(STATUS_OF_CODE[code] ?? 503, message);
}
