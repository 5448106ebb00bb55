import { FatalError } from "../../common/errors.ts";
import {
  BASIC_HTTP_CONNECTIONS,
  MAX_CLIENT_CONNECTIONS,
  MAX_HTTP_CONNECTIONS,
  MAX_KAFKA_CONNECTIONS,
  MAX_NAMED_LOG_FILES,
  MAX_PEER_CONNECTIONS,
  MAX_PORT_CALLS,
  MAX_PORT_REQUEST_BYTES,
  MIN_NAMED_LOG_FILES,
  MIN_OPEN_FILES,
  RESERVED_FILES,
} from "../../common/limits.ts";
import type { CallLimits } from "./port-calls.ts";
import type { ConnectionLimits } from "./connections.ts";

export interface GrpcPortLimits extends ConnectionLimits, CallLimits {}

export interface PortLimits {
  readonly client: GrpcPortLimits;
  readonly peer: GrpcPortLimits;
  readonly http: ConnectionLimits;
  /** It has no connections unless the limits come from {@link withKafkaPort}. */
  readonly kafka: ConnectionLimits;
  /** How many files the process may open. */
  readonly openFiles: number;
  /** How many files the named logs may keep open for writing. */
  readonly namedLogFiles: number;
}

/**
 * Divides the files that the process may open (default: any number) among its ports. The log's own
 * files are set aside first.
 * @throws FatalError "config" when they are too few for a node
 */
export function portLimits(openFiles = Number.POSITIVE_INFINITY): PortLimits {
  if (openFiles < MIN_OPEN_FILES) {
    const few = `this process may open ${openFiles} files, and a node needs ${MIN_OPEN_FILES}`;
    throw new FatalError("config", `${few}: raise the limit (ulimit -n)`);
  }
  return divide(openFiles, 0);
}

/** Divides the files again, for a node whose Kafka port is open. It shares with the client port. */
export function withKafkaPort({ openFiles }: PortLimits): PortLimits {
  return divide(openFiles, MAX_KAFKA_CONNECTIONS);
}

function divide(openFiles: number, maxKafka: number): PortLimits {
  const connections = openFiles - RESERVED_FILES;
  const http = Math.min(BASIC_HTTP_CONNECTIONS, Math.floor(connections / 8));
  const peer = Math.min(MAX_PEER_CONNECTIONS, Math.floor(connections / 4));
  const kafka = Math.min(maxKafka, Math.floor((connections - http - peer) / 2));
  const client = Math.min(MAX_CLIENT_CONNECTIONS, connections - http - peer - kafka);
  const spare = connections - http - peer - kafka - client;
  const namedLogFiles = Math.min(MAX_NAMED_LOG_FILES, MIN_NAMED_LOG_FILES + spare);
  // A request that is passed on to the leader needs a second connection.
  const moreHttp = Math.floor((spare - (namedLogFiles - MIN_NAMED_LOG_FILES)) / 2);

  const calls = { calls: MAX_PORT_CALLS, requestBytes: MAX_PORT_REQUEST_BYTES };
  return {
    client: { ...shared(client), ...calls },
    peer: { ...shared(peer), ...calls },
    http: shared(Math.min(MAX_HTTP_CONNECTIONS, http + moreHttp)),
    kafka: shared(kafka),
    openFiles,
    namedLogFiles,
  };
}

/** One address may use 3/4 of the port, because it may be a proxy or the host of all clients. */
function shared(connections: number): ConnectionLimits {
  return { connections, perAddress: Math.ceil((connections * 3) / 4) };
}
