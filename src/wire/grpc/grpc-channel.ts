import { type Client, type ClientReadableStream, Metadata } from "@grpc/grpc-js";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { CallName, Channel } from "../call-network.ts";
import { LOG_ID_KEY, namedPath } from "../log-routing.ts";
import { methodOf } from "../protos.ts";
import type { Method } from "../method.ts";
import { errorInTrailers, type FailedCall, fromStatus, requestErrorInTrailers } from "../status.ts";

/** The metadata key that restricts a call to the nodes of one cluster. */
export const CLUSTER_ID_KEY = "balsa-cluster-id";

/** The cluster and the log that calls concern, and any further metadata. */
interface Binding {
  readonly clusterId?: string | undefined;
  readonly logId?: LogId | undefined;
  readonly metadata?: Readonly<Record<string, string>> | undefined;
}

/** Returns the path and the metadata that bind a call to a cluster and a log. */
function route(
  { path }: { readonly path: string },
  { clusterId, logId = DEFAULT_LOG.id, metadata: further }: Binding = {},
): { readonly path: string; readonly metadata: Metadata } {
  const metadata = new Metadata();
  for (const [key, value] of Object.entries(further ?? {})) metadata.set(key, value);
  if (clusterId !== undefined) metadata.set(CLUSTER_ID_KEY, clusterId);
  const twin = logId === DEFAULT_LOG.id ? undefined : namedPath(path);
  if (twin === undefined) return { path, metadata };
  metadata.set(LOG_ID_KEY, logId);
  return { path: twin, metadata };
}

/**
 * Makes a call with one answer, and rejects only with a LogError. If `mayHaveEffect` is true and no
 * answer comes, the outcome of the error is unknown.
 */
export function callUnary<Request, Response>(
  client: Client,
  method: Method<Request, Response>,
  request: Request,
  signal: AbortSignal,
  mayHaveEffect = false,
  binding?: Binding,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(LogError.from(signal.reason));

    const { requestSerialize, responseDeserialize } = method;
    const { path, metadata } = route(method, binding);
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      metadata,
      (failed, response) => {
        signal.removeEventListener("abort", stop);
        if (signal.aborted) reject(LogError.from(signal.reason));
        else if (failed !== null) reject(fromStatus(failed, mayHaveEffect));
        else if (response === undefined) {
          reject(new LogError("UNAVAILABLE", "the node answered without a message"));
        } else resolve(response);
      },
    );

    const stop = () => call.cancel();
    signal.addEventListener("abort", stop, { once: true });
  });
}

/**
 * Yields the messages of one server stream. Leaving the loop cancels the call. If the node ends the
 * stream with an error, it is thrown after all messages. Every error is a LogError.
 */
export async function* callStream<Request, Response>(
  client: Client,
  method: Method<Request, Response>,
  request: Request,
  signal: AbortSignal,
  binding?: Binding,
): AsyncGenerator<Response, void, void> {
  if (signal.aborted) throw LogError.from(signal.reason);

  const { requestSerialize, responseDeserialize } = method;
  const { path, metadata } = route(method, binding);
  const call: ClientReadableStream<Response> = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    request,
    requestErrorInTrailers(metadata),
  );

  const stop = () => call.cancel();
  signal.addEventListener("abort", stop, { once: true });

  let error: LogError | undefined;
  call.on("status", (status: FailedCall) => {
    error = errorInTrailers(status);
  });
  // The loop below may not be reading when the call fails or is cancelled.
  call.on("error", () => undefined);

  try {
    for await (const message of call) yield message as Response;
    if (error !== undefined) throw error;
  } catch (failed) {
    if (signal.aborted) throw LogError.from(signal.reason);
    throw failed instanceof LogError ? failed : fromStatus(failed as FailedCall, false);
  } finally {
    signal.removeEventListener("abort", stop);
    call.cancel();
  }
}

/**
 * Returns a channel that makes its calls over gRPC.
 * @param clientFor returns the connection to use for the next call of the given method
 */
export function grpcChannel(
  clientFor: (name: CallName) => Client,
  binding: Binding | undefined,
): Channel {
  return {
    unary: (name, request, signal, mayHaveEffect) =>
      callUnary(clientFor(name), methodOf(name), request, signal, mayHaveEffect, binding),
    serverStream: (name, request, signal) =>
      callStream(clientFor(name), methodOf(name), request, signal, binding),
    duplex(name, listener, mayHaveEffect) {
      const method = methodOf(name);
      const { requestSerialize, responseDeserialize } = method;
      const { path, metadata } = route(method, binding);
      return clientFor(name)
        .makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata)
        .on("data", (message) => listener.message(message))
        .on("drain", () => listener.drain?.())
        .on("error", (failed) => listener.end(fromStatus(failed as FailedCall, mayHaveEffect)))
        .on("end", () => listener.end(undefined));
    },
  };
}
