import type { MethodDefinition } from "@grpc/grpc-js";
import type { Options } from "@grpc/proto-loader";
import protobuf from "protobufjs/light.js";
import type { CallName, MethodOf } from "./call-network.ts";
import { checkFields } from "./check-fields.ts";
import type { AdminService } from "./messages/admin-messages.ts";
import {
  decodePlainEntries,
  decodePlainResult,
  encodePlainResult,
} from "./codecs/append-entries.ts";
import {
  decodePlainRequest,
  decodePlainResponse,
  encodePlainRequest,
  encodePlainResponse,
} from "./codecs/append-stream.ts";
import { encodeAnswer, isPlainRecord } from "./codecs/log-record.ts";
import {
  decodePlainJobs,
  decodePlainOutcomes,
  encodePlainJobs,
  encodePlainOutcomes,
} from "./codecs/work.ts";
import { LazyTypes } from "./lazy-types.ts";
import type { GetResponse, LogRecord, LogService } from "./messages/log-messages.ts";
import { checked, type Method } from "./method.ts";
import type { RaftService } from "./messages/raft-messages.ts";
import { schemaOf } from "./schemas.ts";

export const LOG_PROTO = "balsa/log/v1/log.proto";
export const ADMIN_PROTO = "balsa/admin/v1/admin.proto";
export const RAFT_PROTO = "balsa/raft/v1/raft.proto";

/** The form of decoded messages. */
export const DECODING: Options = { longs: Number, enums: String, defaults: true };

type Schema = ReturnType<typeof schemaOf>;

/**
 * Makes every field of type `RecordBatch` a field of bytes, which is the same on the wire. Balsa's
 * server stores batches without decoding them, and its client encodes them itself.
 */
function withRawBatches(definition: protobuf.AnyNestedObject): protobuf.AnyNestedObject {
  const text = JSON.stringify(definition);
  if (!text.includes('"RecordBatch"')) return definition;

  const raw = (_key: string, value: Partial<protobuf.IField> | null) =>
    value?.type === "RecordBatch" ? { ...value, type: "bytes", options: { isBatch: true } } : value;
  return JSON.parse(text, raw) as protobuf.AnyNestedObject;
}

/**
 * Returns the gRPC method definitions of a service, with protobufjs as the codec and with record
 * batches left as bytes. It avoids proto-loader, which would build descriptors for all messages and
 * slow the start of every process.
 */
export function stockService(
  file: string,
  name: string,
): Record<string, MethodDefinition<object, object>> {
  const schema = schemaOf(file);
  const path = name.split(".");
  const service = path.reduce((outer, part) => outer.nested?.[part] as Schema, schema);

  const types = new LazyTypes(schema, withRawBatches);
  const lazyType = (typeName: string): (() => protobuf.Type) => {
    let type: protobuf.Type | undefined;
    return () => (type ??= types.lookUp(path.slice(0, -1), typeName));
  };

  // A node reads the answers of its peers. Answers to clients may have longer lists.
  const decodeResponse = file === RAFT_PROTO ? decodeChecked : decode;

  const calls: Record<string, MethodDefinition<object, object>> = {};
  for (const [call, method] of Object.entries((service as protobuf.IService).methods)) {
    const request = lazyType(method.requestType);
    const response = lazyType(method.responseType);
    calls[call] = {
      path: `/${name}/${call}`,
      requestStream: method.requestStream === true,
      responseStream: method.responseStream === true,
      requestSerialize: (message) => encode(request(), message),
      requestDeserialize: (bytes) => decodeChecked(request(), bytes),
      responseSerialize: (message) => encode(response(), message),
      responseDeserialize: (bytes) => decodeResponse(response(), bytes),
    };
  }
  return calls;
}

/** protobufjs writes half of a surrogate pair as invalid UTF-8, which its own reader refuses. */
class WellFormedWriter extends protobuf.BufferWriter {
  override string(text: string): protobuf.Writer {
    return super.string(text.toWellFormed());
  }
}

/** `fromObject` turns the names of enums into numbers. Without it, each would be sent as 0. */
function encode(type: protobuf.Type, message: object): Buffer {
  return type.encode(type.fromObject(message), new WellFormedWriter()).finish() as Buffer;
}

/** Without `toObject`, a message has `Long` objects for numbers, and only inherits its defaults. */
function decode(type: protobuf.Type, bytes: Buffer): object {
  return type.toObject(type.decode(bytes), DECODING);
}

function decodeChecked(type: protobuf.Type, bytes: Buffer): object {
  checkFields(type, bytes);
  return decode(type, bytes);
}

function loadService(file: string, name: string): Record<string, Method<object, object>> {
  const service = stockService(file, name);
  return Object.fromEntries(
    Object.entries(service).map(([method, definition]) => [method, checked(definition)]),
  );
}

let loadedAdmin: AdminService | undefined;
let loadedLog: LogService | undefined;
let loadedRaft: RaftService | undefined;

/** Returns the `Log` service, which clients call. Its schema is parsed on first use. */
export function logService(): LogService {
  loadedLog ??= withPlainCodecs(
    loadService(LOG_PROTO, "balsa.log.v1.Log") as unknown as LogService,
  );
  return loadedLog;
}

/** The messages that travel for every append, read or job are encoded and decoded by hand. */
function withPlainCodecs(service: LogService): LogService {
  const { AppendStream: method, Work: work } = service;
  return {
    ...service,
    Read: withPlainRecords(service.Read),
    ReadStream: withPlainRecords(service.ReadStream),
    Tail: withPlainRecords(service.Tail),
    Get: withPlainRecord(service.Get),
    GetStream: withPlainRecord(service.GetStream),
    Work: {
      ...work,
      requestSerialize: (message) => encodePlainOutcomes(message) ?? work.requestSerialize(message),
      requestDeserialize: (bytes) => decodePlainOutcomes(bytes) ?? work.requestDeserialize(bytes),
      responseSerialize: (message) => encodePlainJobs(message) ?? work.responseSerialize(message),
      responseDeserialize: (bytes) => decodePlainJobs(bytes) ?? work.responseDeserialize(bytes),
    },
    AppendStream: {
      ...method,
      requestSerialize: (message) =>
        encodePlainRequest(message) ?? method.requestSerialize(message),
      requestDeserialize: (bytes) => decodePlainRequest(bytes) ?? method.requestDeserialize(bytes),
      responseSerialize: (message) =>
        encodePlainResponse(message) ?? method.responseSerialize(message),
      responseDeserialize: (bytes) =>
        decodePlainResponse(bytes) ?? method.responseDeserialize(bytes),
    },
  };
}

function withPlainRecords<Request, Response extends { readonly records: readonly LogRecord[] }>(
  method: Method<Request, Response>,
): Method<Request, Response> {
  const { responseSerialize: stock } = method;
  const responseSerialize = (message: Response): Buffer =>
    message.records.length > 0 && message.records.every(isPlainRecord)
      ? encodeAnswer(message.records, stock({ ...message, records: [] }))
      : stock(message);
  return { ...method, responseSerialize };
}

function withPlainRecord<Request>(
  method: Method<Request, GetResponse>,
): Method<Request, GetResponse> {
  const { responseSerialize: stock } = method;
  const responseSerialize = (message: GetResponse): Buffer =>
    message.record !== null && isPlainRecord(message.record)
      ? encodeAnswer([message.record], stock({ ...message, record: null }))
      : stock(message);
  return { ...method, responseSerialize };
}

/** Returns the `Admin` service, which operators call. Its schema is parsed on first use. */
export function adminService(): AdminService {
  loadedAdmin ??= loadService(ADMIN_PROTO, "balsa.admin.v1.Admin") as unknown as AdminService;
  return loadedAdmin;
}

/** Looks up a method. The admin schema is parsed only when one of its calls is made. */
export function methodOf<Name extends CallName>(name: Name): MethodOf<Name> {
  const service = name in logService() ? logService() : adminService();
  return (service as unknown as Record<Name, MethodOf<Name>>)[name];
}

/** Returns the `Raft` service, which nodes call. Its schema is parsed on first use. */
export function raftService(): RaftService {
  loadedRaft ??= withPlainReplication(
    loadService(RAFT_PROTO, "balsa.raft.v1.Raft") as unknown as RaftService,
  );
  return loadedRaft;
}

/**
 * Uses the hand-written codecs for the messages that replicate entries. The transport calls
 * `encodeAppendEntries` itself, so that frames are copied only once.
 */
function withPlainReplication(service: RaftService): RaftService {
  const { AppendEntries: method } = service;
  return {
    ...service,
    AppendEntries: {
      ...method,
      requestDeserialize: (bytes) => decodePlainEntries(bytes) ?? method.requestDeserialize(bytes),
      responseSerialize: (message) =>
        encodePlainResult(message) ?? method.responseSerialize(message),
      responseDeserialize: (bytes) => decodePlainResult(bytes) ?? method.responseDeserialize(bytes),
    },
  };
}
