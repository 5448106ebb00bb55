import { type Client, type ClientReadableStream, Metadata } from "@grpc/grpc-js";
import { LogError } from "../common/errors.ts";
import type { CallName, Channel, MethodOf } from "./call-port.ts";
import { adminService, logService } from "./protos.ts";
import type { Method } from "./method.ts";
import { errorInTrailers, type FailedCall, fromStatus, requestErrorInTrailers } from "./status.ts";

/** Metadata of a call that only nodes of this cluster may serve. */
export const CLUSTER_ID_KEY = "balsa-cluster-id";

function boundTo(clusterId: string | undefined): Metadata {
  const metadata = new Metadata();
  if (clusterId !== undefined) metadata.set(CLUSTER_ID_KEY, clusterId);
  return metadata;
}

/**
 * Makes a call with one answer. Rejects with LogError only. `mayHaveEffect`: when no answer came,
 * the outcome is unknown.
 */
export function callUnary<Request, Response>(
  client: Client,
  method: Method<Request, Response>,
  request: Request,
  signal: AbortSignal,
  mayHaveEffect = false,
  clusterId?: string,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(LogError.from(signal.reason));
    const { path, requestSerialize, responseDeserialize } = method;
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      boundTo(clusterId),
      (failed, response) => {
        signal.removeEventListener("abort", stop);
        if (signal.aborted) reject(LogError.from(signal.reason));
        else if (failed !== null) reject(fromStatus(failed, mayHaveEffect));
        else if (response === undefined)
          reject(new LogError("UNAVAILABLE", "the node answered without a message"));
        else resolve(response);
      },
    );
    const stop = () => call.cancel();
    signal.addEventListener("abort", stop, { once: true });
  });
}

/**
 * The messages of one server stream. Leaving the loop cancels the call. An error with which the
 * node ends the stream is thrown after all its messages. Throws LogError only.
 */
export async function* callStream<Request, Response>(
  client: Client,
  method: Method<Request, Response>,
  request: Request,
  signal: AbortSignal,
  clusterId?: string,
): AsyncGenerator<Response, void, void> {
  if (signal.aborted) throw LogError.from(signal.reason);
  const { path, requestSerialize, responseDeserialize } = method;
  const call: ClientReadableStream<Response> = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    request,
    requestErrorInTrailers(boundTo(clusterId)),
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

/** The operators' schema is parsed only when one of its calls is made. */
function methodOf<Name extends CallName>(name: Name): MethodOf<Name> {
  const service = name in logService() ? logService() : adminService();
  return (service as unknown as Record<Name, MethodOf<Name>>)[name];
}

/** @param forGroups the connection that carries the heartbeats of group members */
export function grpcChannel(
  client: Client,
  forGroups: () => Client,
  clusterId: string | undefined,
): Channel {
  return {
    unary: (name, request, signal, mayHaveEffect) =>
      callUnary(client, methodOf(name), request, signal, mayHaveEffect, clusterId),
    serverStream: (name, request, signal) =>
      callStream(client, methodOf(name), request, signal, clusterId),
    duplex(name, listener, mayHaveEffect) {
      const { path, requestSerialize, responseDeserialize } = methodOf(name);
      const metadata = boundTo(clusterId);
      return (name === "JoinGroup" ? forGroups() : client)
        .makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata)
        .on("data", (message) => listener.message(message))
        .on("drain", () => listener.drain?.())
        .on("error", (failed) => listener.end(fromStatus(failed as FailedCall, mayHaveEffect)))
        .on("end", () => listener.end(undefined));
    },
  };
}
